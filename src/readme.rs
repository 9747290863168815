//! Includes README.md, so that its snippets are compiled and run as doc tests.
#![doc = include_str!("../README.md")]
