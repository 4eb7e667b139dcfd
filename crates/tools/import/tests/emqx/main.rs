//! Tests the import of EMQX backups, using a backup written by Erlang's Mnesia database, variations of it, and damaged archives.

#[cfg(test)]
mod access;
#[cfg(test)]
mod archives;
#[cfg(test)]
mod content;
#[cfg(test)]
mod damage;
#[cfg(test)]
mod model;
