//! Runs a test on each kind of store.

/// Declares tests that run a function with the URL of a file, and with that of a database.
macro_rules! on_both_stores {
    ($(fn $name:ident() = $test:ident;)*) => {
        mod file {
            $(
                #[tokio::test]
                async fn $name() {
                    let folder = tempfile::TempDir::new().unwrap();
                    super::$test(&crate::cli::program::file_url(&folder, "data")).await;
                }
            )*
        }

        mod postgres {
            $(
                #[tokio::test]
                #[ignore = "needs PostgreSQL"]
                async fn $name() {
                    let server = noex_testkit::PostgresServer::new().await;
                    super::$test(&server.url()).await;
                }
            )*
        }
    };
}

pub(super) use on_both_stores;
