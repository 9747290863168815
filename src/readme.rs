//! Includes README.md, so that its programs are compiled as doc tests. `scripts/tutorial.sh` runs
//! them.
#![doc = include_str!("../README.md")]
