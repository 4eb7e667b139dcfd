//! Backups of EMQX: one that Mnesia writes, variations of it, and damaged ones.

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
