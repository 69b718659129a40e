//! Everything that is tested across crates, in one binary: the architecture, crashes of the real
//! process, and the clients people use.

mod architecture;
mod audit;
mod backup;
mod bench;
mod chaos;
mod chaos_command;
mod citations;
mod cluster;
mod copies;
mod damage;
mod encryption;
mod ends;
mod import_circles;
mod kill;
mod open_files;
mod operator;
mod pages;
mod peer_tls;
mod power;
mod recovery;
mod released;
mod reseal;
mod resources;
mod restored_records;
mod roles;
mod sdk;
mod sled;
mod tenants;
mod time_series;
mod topic_diagnosis;
mod traces;
mod usage;
mod version;
mod volume;
mod web_identity;
