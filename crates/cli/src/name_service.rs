//! Keeps a static binary from loading the host's name service modules.
//!
//! Even when it is linked statically, glibc loads the shared libraries that `/etc/nsswitch.conf` names, such as `myhostname`,
//! `systemd` or `sss`. They expect the host's glibc, and crash the process. Since glibc 2.34, `files` and `dns` are built in.

#![expect(unsafe_code, reason = "only a C function overrides /etc/nsswitch.conf")]

use std::ffi::{CStr, c_char, c_int};

/// The sources of every database that a program can query, so that a new dependency cannot load a module either.
const SOURCES: [(&CStr, &CStr); 14] = [
    (c"aliases", c"files"),
    (c"ethers", c"files"),
    (c"group", c"files"),
    (c"gshadow", c"files"),
    (c"hosts", c"files dns"),
    (c"initgroups", c"files"),
    (c"netgroup", c"files"),
    (c"networks", c"files"),
    (c"passwd", c"files"),
    (c"protocols", c"files"),
    (c"publickey", c"files"),
    (c"rpc", c"files"),
    (c"services", c"files"),
    (c"shadow", c"files"),
];

unsafe extern "C" {
    /// Declared in `<nss.h>`.
    fn __nss_configure_lookup(database: *const c_char, sources: *const c_char) -> c_int;
}

/// Overrides `/etc/nsswitch.conf` for this process. Call it before any other thread starts.
pub fn use_built_in_sources() {
    for (database, sources) in SOURCES {
        // SAFETY: both strings are static and end with a zero, and no other thread looks up a name yet.
        let status = unsafe { __nss_configure_lookup(database.as_ptr(), sources.as_ptr()) };
        assert_eq!(status, 0, "glibc knows the database {database:?}");
    }
}
