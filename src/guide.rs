//! Includes docs/guide/, so that its snippets are compiled and run as doc tests.

#[doc = include_str!("../docs/guide/README.md")]
mod index {}

#[doc = include_str!("../docs/guide/processes.md")]
mod processes {}

#[doc = include_str!("../docs/guide/servers.md")]
mod servers {}

#[doc = include_str!("../docs/guide/names.md")]
mod names {}

#[doc = include_str!("../docs/guide/supervision.md")]
mod supervision {}

#[doc = include_str!("../docs/guide/in-a-web-server.md")]
mod in_a_web_server {}

#[doc = include_str!("../docs/guide/forming-a-cluster.md")]
mod forming_a_cluster {}

#[doc = include_str!("../docs/guide/forming-a-cluster.cs.md")]
mod forming_a_cluster_cs {}

#[doc = include_str!("../docs/guide/entities.md")]
mod entities {}

#[cfg(feature = "store")]
#[doc = include_str!("../docs/guide/state-that-survives.md")]
mod state_that_survives {}

#[doc = include_str!("../docs/guide/looking-inside.md")]
mod looking_inside {}

#[doc = include_str!("../docs/guide/coming-from-elixir.md")]
mod coming_from_elixir {}

#[doc = include_str!("../docs/guide/in-production.md")]
mod in_production {}

#[doc = include_str!("../docs/guide/dashboard.md")]
mod dashboard {}
