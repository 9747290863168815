//! Tests the addresses of PostgreSQL.

use rustix::process::Signal;

use crate::postgres::refused;
use crate::postgres_server::PostgresServer;
use crate::support::run;

#[tokio::test]
async fn an_invalid_url_is_refused_without_showing_its_password() {
    for (url, reason) in [
        ("file:", "file:data.redb"),
        ("mysql://ann:sesame@localhost", "file:data.redb"),
        ("postgres://ann:open@sesame@localhost", "%40"),
        ("postgres://ann:open?sesame=@localhost", "%3F"),
        ("postgres://ann:sesame", "port"),
        ("postgres://ann:sesame@localhost?sslmode=on", "verify-full"),
        (
            "postgres://ann:sesame@localhost?sslmode=verify-ca",
            "sslrootcert",
        ),
        (
            "postgres://ann:sesame@localhost?sslrootcert=%2Fmissing",
            "/missing",
        ),
        ("postgres://ann:sesame@127.0.0.1:1/shop", "127.0.0.1:1/shop"),
    ] {
        refused(url, reason).await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL and openssl"]
async fn tls_verifies_the_certificate_as_sslmode_says() {
    let mut server = PostgresServer::new().await;
    refused(&(server.url() + "?sslmode=require"), "does not support TLS").await;
    server
        .execute("CREATE USER ann SUPERUSER PASSWORD 'sesame'")
        .await;
    create_certificates(&server);
    let folder = server.folder.path().display().to_string();
    server.stop(Signal::INT);
    server.start(&["--ssl=on"]).await;

    for (host, options, outcome) in [
        ("admin@127.0.0.1", "sslmode=disable", Ok(false)),
        ("admin@127.0.0.1", "sslmode=prefer", Ok(true)),
        ("admin@127.0.0.1", "sslmode=require", Ok(true)),
        (
            "admin@127.0.0.1",
            "sslmode=require&sslrootcert=~/other.crt",
            Err("UnknownIssuer"),
        ),
        (
            "admin@127.0.0.1",
            "sslmode=verify-ca&sslrootcert=~/ours.crt",
            Ok(true),
        ),
        (
            "admin@127.0.0.1",
            "sslmode=verify-full&sslrootcert=~/ours.crt",
            Err("not valid for name"),
        ),
        (
            "admin@localhost",
            "sslmode=verify-full&sslrootcert=~/ours.crt",
            Ok(true),
        ),
        (
            "admin@localhost",
            "sslrootcert=~/other.crt&hostaddr=127.0.0.1",
            Err("UnknownIssuer"),
        ),
        (
            "admin@localhost",
            "sslmode=verify-full&hostaddr=127.0.0.1",
            Err("certificate"),
        ),
        ("ann:sesame@localhost", "channel_binding=require", Ok(true)),
        (
            &format!("admin@{}", folder.replace('/', "%2F")),
            "sslmode=prefer",
            Ok(false),
        ),
    ] {
        let (name, options) = (rand::random::<u32>(), options.replace('~', &folder));
        let url = format!(
            "postgres://{host}:{}/postgres?{options}&application_name={name}",
            server.port
        );
        match outcome {
            Err(reason) => drop(refused(&url, reason).await),
            Ok(is_encrypted) => {
                let _store = noex_store::open(&url).await.expect(&url);
                let connections = format!(
                    "pg_stat_ssl JOIN pg_stat_activity USING (pid)
                     WHERE application_name = '{name}' AND ssl = {is_encrypted}"
                );
                assert_eq!(server.count(&connections).await, 3, "{url}");
            }
        }
    }
}

/// Creates two certificate authorities, `ours` and `other`, and a server certificate that is signed
/// by `ours`.
fn create_certificates(server: &PostgresServer) {
    let signed = "-CA ours.crt -CAkey ours.key -addext subjectAltName=DNS:localhost \
                  -addext basicConstraints=CA:FALSE";
    for (name, more) in [("ours", ""), ("other", ""), ("server", signed)] {
        let arguments = format!(
            "req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN={name} \
             -keyout {name}.key -out {name}.crt {more}"
        );
        run(server
            .command("openssl".as_ref())
            .args(arguments.split_whitespace()));
    }
}
