//! Tests where an address and an environment lead, and with which password.
//!
//! Each case of a table is one line, even if that is longer than 100 columns.

use std::net::TcpListener;
use std::process::Command;

use test_stores::wait::eventually;

use super::lab::Lab;
use crate::stores::postgres::refused;

const SYNTAX: &str = r"
    | host=127.0.0.1 port={a} dbname=shop user=admin | a shop.public admin plain
    | host = '127.0.0.1'  port= {a} dbname='sh\op' user=ad\min | a shop.public admin plain
    | host=127.0.0.1 port={b} port={a} dbname=shop user=admin options='-c search_path=inner_' | a shop.inner_ admin plain
    | hostaddr=127.0.0.1 host=not.resolved.invalid port={b} dbname=shop user=admin | b shop.public admin plain
    | hostaddr=127.0.0.1 port={b} dbname=shop user=admin | b shop.public admin plain
    | host={data} port={a} dbname=shop user=ann sslmode=verify-full | a shop.public ann socket
    | host={folder},127.0.0.1 port={a},{b} dbname=shop user=admin | b shop.public admin plain
    | host={data} port={a} | a {me}.public {me} socket
    | host=127.0.0.1 port={a},{b} dbname=shop user=admin | !one for each host
    | host=127.0.0.1 port={a} dbname=shop user=admin colour=red | !colour
    | postgresql://ann:se%73ame@localhost:{a}/sh%6fp | a shop.public ann plain
    | postgres://admin@{%data}:{a}/shop | a shop.public admin socket
    | postgres:///shop?host={data}&port={a}&user=ann | a shop.public ann socket
    | postgres://ann@127.0.0.1:{a}/missing?port={b}&dbname=shop&user=admin | b shop.public admin plain
    | postgres://[::ffff:127.0.0.1]:{a}/shop?user=e@mail | a shop.public e@mail plain
    | postgres://admin@127.0.0.1:{a}/shop?ssl=true | !does not support TLS
    | postgres://admin@127.0.0.1:{a}/shop?keepalives_count=3&client_encoding=LATIN1&gssencmode=disable&sslcompression=0&krbsrvname=x | a shop.public admin plain
    | postgres://admin@127.0.0.1:{a}/shop?target_session_attrs=primary | a shop.public admin plain
    | postgres://admin@127.0.0.1:{a}/shop?target_session_attrs=prefer-standby | a shop.public admin plain
    | postgres://admin@127.0.0.1:{a}/shop?target_session_attrs=standby | !target_session_attrs
    | postgres://admin@127.0.0.1:{a}/shop?gssencmode=require | !gssencmode
    | host={data} port={a} dbname=shop user=ann requirepeer=ann | !requirepeer";

const VARIABLES: &str = "
    PGHOST=127.0.0.1 PGPORT={b} PGUSER=ann PGPASSWORD=sesame PGDATABASE=shop | postgres:// | b shop.public ann plain
    PGHOST={data} PGPORT={a} PGUSER=ann | dbname=shop | a shop.public ann socket
    PGHOSTADDR=127.0.0.1 PGPORT={a} PGUSER=admin | postgres:///shop | a shop.public admin plain
    PGDATABASE=shop | postgres://admin@127.0.0.1:{a} | a shop.public admin plain
    PGUSER=admin | postgres://127.0.0.1:{b}/shop | b shop.public admin plain
    PGHOST={folder} PGPORT={b} PGUSER=ann PGDATABASE=missing | postgres://admin@127.0.0.1:{a}/shop | a shop.public admin plain
    PGOPTIONS=-csearch_path=inner_ | host=127.0.0.1 port={a} dbname=shop user=admin | a shop.inner_ admin plain
    PGDATABASE=shop | host={data} port={a} dbname='' | a {me}.public {me} socket
    PGPORT={b} | host={ip} dbname=shop user=admin | b shop.public admin plain
    | host={ip} dbname=shop user=admin | a shop.public admin plain
    PGSSLMODE=require | postgres://admin@127.0.0.1:{a}/shop | !does not support TLS
    PGREQUIRESSL=1 | postgres://admin@127.0.0.1:{a}/shop | !does not support TLS
    PGCHANNELBINDING=require | postgres://admin@127.0.0.1:{a}/shop | !channel binding
    PGPORT=http | host=127.0.0.1 dbname=shop user=admin | !PGPORT";

const SERVICES: &str = "
    | service=own | a shop.public admin plain
    PGSERVICE=own PGPORT={b} | postgres:// | a shop.public admin plain
    | postgres://:{b}?service=own | b shop.public admin plain
    PGUSER=tina | service=shared | a shop.public tina socket
    PGSERVICEFILE={folder}/pg_service.conf | service=own | b shop.public admin plain
    PGSERVICEFILE={folder}/missing | service=own | !missing
    | service=missing | !no service file defines
    | service=broken | !line 10";

const PASSWORDS: &str = r"
    | host=127.0.0.1 port={a} dbname=shop user=ann | a shop.public ann plain
    | host=127.0.0.1 port={b} dbname=shop user=ann | !password authentication failed
    | host=localhost port={a} dbname=shop user=ann | !no line for
    PGPASSWORD=wrong | host=127.0.0.1 port={a} dbname=shop user=ann | !password authentication failed
    PGPASSFILE={folder}/any | postgres://ann@localhost:{b}/shop | b shop.public ann plain
    | postgres://ann@localhost:{b}/shop?passfile={folder}/public | !chmod 600";

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn contract_c65_an_address_leads_where_it_leads_psql() {
    let lab = Lab::new(&["a", "b"]).await;
    let me = Command::new("id").arg("-un").output().unwrap().stdout;
    let me = str::from_utf8(&me).unwrap().trim();
    let server = &lab.servers[0];
    server.execute(r#"CREATE USER "e@mail" SUPERUSER"#).await;
    if server
        .count(&format!("pg_roles WHERE rolname = '{me}'"))
        .await
        == 0
    {
        server
            .execute(&format!("CREATE USER {me:?} SUPERUSER"))
            .await;
    }
    if me != "postgres" {
        server.execute(&format!("CREATE DATABASE {me:?}")).await;
    }
    lab.create_store(0, me, "public").await;
    lab.create_store(0, "shop", "public").await;
    lab.create_store(0, "shop", "inner_").await;
    lab.create_store(1, "shop", "public").await;
    lab.forward(5432, Some(0)).await;
    lab.forward(lab.servers[1].port, Some(1)).await;

    let own = "[own]\n  host=127.0.0.1\r\nport={a}\nport={b}\n# A comment\ndbname=shop\nuser=admin\n\n\
               [broken]\npassword = sesame";
    lab.write(".pg_service.conf", 0o644, own);
    let shared = "[own]\nhost=127.0.0.1\nport={b}\ndbname=shop\nuser=admin\n\
                  [shared]\nhost={data}\nport={a}\ndbname=shop";
    lab.write("pg_service.conf", 0o644, shared);
    let passwords = "# A comment\n127.0.0.1:{a}:other:ann:wrong\n\
                     127.0.0.1:{a}:*:a\\nn:ses\\ame:rest\r\n127.0.0.1:*:*:ann:wrong";
    lab.write(".pgpass", 0o600, passwords);
    lab.write("any", 0o400, "*:*:*:*:sesame\r\n");
    lab.write("public", 0o644, "*:*:*:*:sesame");

    let table = [SYNTAX, VARIABLES, SERVICES, PASSWORDS].concat();
    lab.compare(&table.replace("{me}", me)).await;
    a_new_password_needs_no_restart(&lab).await;
}

async fn a_new_password_needs_no_restart(lab: &Lab) {
    lab.write("rotated", 0o600, "*:*:*:ann:sesame");
    let address = "host=127.0.0.1 port={a} dbname=shop user=ann passfile={folder}/rotated";
    let store = noex_store::open(&lab.fill(address)).await.unwrap();
    let rotate = "ALTER USER ann PASSWORD 'new:one'; COMMIT;
        SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'ann'";
    lab.servers[0].execute(rotate).await;
    eventually("the old password is refused", async || {
        let error = store.begin_lease().await.err();
        error.is_some_and(|it| it.to_string().contains("password authentication failed"))
    })
    .await;
    lab.write("rotated", 0o600, r"*:*:*:ann:new\:one");
    eventually("the new password is used", async || {
        store.begin_lease().await.is_ok()
    })
    .await;
}

#[tokio::test]
async fn an_invalid_address_is_refused_without_showing_its_password() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let host = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || listener.incoming().for_each(drop));
    for (address, reason) in [
        ("file:", "file:data.redb"),
        ("mysql://ann:sesame@HOST?a=b", "file:data.redb"),
        ("postgres://ann:open@sesame@HOST", "%40"),
        ("postgres://ann:open@sesame/x@HOST", "%40"),
        ("postgres://ann:open@x?sesame=@HOST", "%3F"),
        ("postgres://ann:open/x?sesame@HOST", "%2F"),
        ("postgres://HOST/shop&password=sesame", "%26"),
        ("postgres://HOST/shop?password=open&sesame=1", "%26"),
        ("postgres://ann:sesame", "port"),
        ("postgres://ann:sesame@HOST?sslmode=on", "verify-full"),
        ("postgres://ann:sesame@HOST?sslmod=require", "sslmod"),
        (
            "postgres://ann:sesame@HOST?sslrootcert=%2Fmissing",
            "/missing",
        ),
        (
            "postgres://ann:sesame@HOST?sslmode=require&sslrootcert=system",
            "verify-full",
        ),
        (
            "postgres://ann:sesame@HOST?require_auth=md5",
            "require_auth",
        ),
        (
            "postgres://ann:sesame@HOST?sslcertmode=require",
            "sslcertmode",
        ),
        (
            "postgres://ann:sesame@HOST?replication=database",
            "replication",
        ),
        (
            "postgres://ann:sesame@HOST?scram_client_key=sesame",
            "scram_client_key",
        ),
        ("postgres://ann:sesame@HOST/shop", "HOST/shop"),
        ("postgres://ann:open/sesame@HOST/shop", "HOST/shop"),
        ("password=open sesame", "single quotes"),
        ("password=open sesame port=1", "single quotes"),
        ("password='open sesame", "single quotes"),
    ] {
        refused(
            &address.replace("HOST", &host),
            &reason.replace("HOST", &host),
        )
        .await;
    }
}
