//! End-to-end tests of TLS, certificates and the ACL. Logins are tested in the modules `credentials` and `users`.

mod access;
mod access_file;
mod authentication;
mod certificates;
pub(crate) mod credentials;
mod proxy;
mod revocation;
mod shared_key;
mod tenants;
mod test_switches;
mod tls;
mod tls_refusals;
pub(crate) mod users;
