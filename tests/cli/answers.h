// What the scripted node of several tests answers.
#pragma once

#include <nlohmann/json.hpp>
#include <string>

#include "fake_node.h"

namespace fastreg::cli::test {

inline const std::string kDigest =
    "sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";

inline const std::string kStatus = R"({"node_id":"00112233445566778899aabbccddeeff","name":"web-1",
    "cluster":"default","version":"0.1.0","state":"alive","uptime_s":273600,
    "members":{"alive":3,"suspect":1,"stopping":1,"dead":0,"left":2},
    "store":{"blobs":128,"bytes":3650722201,"partial":2,"limit_bytes":85899345920},
    "bytes":{"in":{"peer":{"tcp":1048576,"rdma":0},"upstream":0},
             "out":{"peer":{"tcp":2097152,"rdma":0},"http":10485760,
                    "source":{"local":7340032,"peer":3145728,"upstream":0}}},
    "rdma":{"enabled":false,"devices":[]},
    "links":{"tls":"prefer","sealed":6,"clear":1,"tampered":0,"refused":0,
             "keys":[{"fingerprint":"a740beb40e76b106","use":"first","links":6},
                     {"fingerprint":"0123456789abcdef","use":"second","links":1}]},
    "listen":{"http":"[::]:8080","gossip":"[::]:7946","transfer":"[::]:7947","rdma":"","admin":""},
    "warnings":["3 blobs have fewer copies than replicas"]})";

inline const std::string kPeers = R"([
    {"node_id":"00112233445566778899aabbccddeeff","name":"web-1","state":"alive","zone":"a",
     "gossip_addr":"10.0.0.1:7946","transfer_addr":"10.0.0.1:7947","rdma_addr":"",
     "http_addr":"10.0.0.1:8080","rtt_ms":null,"transport":null,"bytes_in":0,"bytes_out":0,"self":true},
    {"node_id":"ffeeddccbbaa99887766554433221100","name":"web-2\u001b[2J","state":"suspect","zone":"",
     "gossip_addr":"10.0.0.2:7946","transfer_addr":"10.0.0.2:7947","rdma_addr":"",
     "http_addr":"10.0.0.2:8080","rtt_ms":0.42,"transport":"tcp","bytes_in":1536,"bytes_out":0,
     "self":false,"state_since_s":61}])";

inline const std::string kNotFound = R"({"error":{"code":"not_found","message":"nobody holds it"}})";

inline nlohmann::json parsed(const Ran& ran) { return nlohmann::json::parse(ran.out); }

}  // namespace fastreg::cli::test
