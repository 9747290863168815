//! Runs the recipes of `docs/guide/backups.md`.

use std::os::unix::fs::PermissionsExt;
use std::{env, fs};

use noex_testkit::{NodeCommand, PostgresServer, SECRET, example, postgres_program};

use crate::stores::bank::Bank;
use crate::stores::copies::{STARTED, add_to_all};
use crate::stores::neighbours::history::{GUIDE, dump};

struct Site {
    bank: Bank,
    production: PostgresServer,
    copy: PostgresServer,
}

impl Site {
    async fn new() -> Self {
        let (production, copy) = tokio::join!(PostgresServer::new(), PostgresServer::new());
        let mut bank = Bank::new("entity");
        bank.start("a", &production.url()).await;
        add_to_all(&mut bank, &["a"], 1).await;
        Self {
            bank,
            production,
            copy,
        }
    }

    /// Runs the commands under `heading` with production's settings. The last one starts the `node`.
    async fn run(&mut self, heading: &str, node: &'static str) {
        let (_, section) = GUIDE.split_once(heading).unwrap();
        let (_, block) = section.split_once("```sh\n").unwrap();
        let (commands, _) = block.split_once("./shop\n```").unwrap();
        let folder = self.production.folder();
        let script = format!(
            "#!/bin/sh -e\ncd '{}'\n{commands}exec ./shop\n",
            folder.display()
        );
        let path = folder.join(node);
        fs::write(&path, script.replace("./shop", "\"$SHOP\"")).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();

        let programs = postgres_program("pg_dump");
        let programs = programs.parent().unwrap().display();
        let command = NodeCommand::new(path, node)
            .listen("127.0.0.1")
            .store(&self.production.url())
            .variable("PATH", format!("{programs}:{}", env::var("PATH").unwrap()))
            .variable("SHOP", example("test_store_node").display())
            .variable("TEST_BANK", "entity")
            .variable("STAGING_SECRET", SECRET)
            .variable("PRODUCTION", self.production.url())
            .variable("COPY", self.copy.url());
        let started = self.bank.spawn(node, 0, command);
        assert_eq!(self.bank.answer(started).await, STARTED);
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c95_the_recipes_for_a_drill_and_for_staging_leave_production_alone() {
    let mut site = Site::new().await;
    dump(&site.production);
    site.run("## Practise a restore", "drill").await;
    for balance in 2..5 {
        add_to_all(&mut site.bank, &["drill"], balance).await;
    }
    add_to_all(&mut site.bank, &["a"], 2).await;
    site.bank.stop("drill").await;

    site.run("## Fill staging", "staging").await;
    add_to_all(&mut site.bank, &["staging"], 3).await;
    add_to_all(&mut site.bank, &["a"], 3).await;
    assert!(!site.bank.log("a").contains("node up"));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn the_recipe_for_a_move_keeps_all_states_and_closes_the_old_database() {
    let mut site = Site::new().await;
    site.bank.stop("a").await;
    site.run("## Move to a new database server", "moved").await;
    add_to_all(&mut site.bank, &["moved"], 2).await;

    site.bank.has_seeds = false;
    let started = site.bank.start("late", &site.production.url()).await;
    assert!(started.starts_with("failed"), "{started}");
    site.bank.logs("late", "store_has_moved").await;
}
