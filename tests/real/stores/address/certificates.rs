//! Tests `sslmode`, the certificates of the server and the client, and `~/.postgresql`.
//!
//! Each case of a table is one line, even if that is longer than 100 columns.

use std::fs;

use super::lab::Lab;

/// `alone`, `root`, `middle` and `chained` are made as in PostgreSQL's manual. `forged` has the
/// name of `root` and another key, and `usurper` is signed by a certificate that is no authority.
const CERTIFICATES: &str = "
    req -new -x509 -days 365 -nodes -text -out alone.crt -keyout alone.key -subj /CN=localhost
    req -new -nodes -text -out root.csr -keyout root.key -subj /CN=root
    x509 -req -in root.csr -text -extfile extensions -extensions authority -signkey root.key -out root.crt
    req -new {key} -out middle.csr -keyout middle.key -subj /CN=middle
    x509 -req -in middle.csr -extfile extensions -extensions authority -CA root.crt -CAkey root.key -out middle.crt
    req -new {key} -out leaf.csr -keyout leaf.key -subj /CN=localhost
    x509 -req -in leaf.csr -text -CA middle.crt -CAkey middle.key -out chained.crt
    x509 -req -in leaf.csr -extfile extensions -extensions modern -CA root.crt -CAkey root.key -out modern.crt
    x509 -req -in leaf.csr -extfile extensions -extensions elsewhere -CA root.crt -CAkey root.key -out elsewhere.crt
    x509 -req -in leaf.csr -extfile extensions -extensions client -CA root.crt -CAkey root.key -out client.crt
    x509 -req -in leaf.csr -days -1 -CA root.crt -CAkey root.key -out expired.crt
    req -new -x509 {key} -out forged.crt -keyout forged.key -subj /CN=root
    x509 -req -in leaf.csr -CA forged.crt -CAkey forged.key -out counterfeit.crt
    req -new {key} -out carl.csr -keyout carl.key -subj /CN=carl
    x509 -req -in carl.csr -CA root.crt -CAkey root.key -out carl.crt
    x509 -req -in leaf.csr -CA carl.crt -CAkey carl.key -out usurper.crt
    x509 -req -in middle.csr -extfile extensions -extensions limited -CA root.crt -CAkey root.key -out limited.crt
    pkey -in carl.key -aes128 -passout pass:sesame -out locked.key";

const EXTENSIONS: &str = "
    [authority]
    basicConstraints = critical,CA:true
    [limited]
    basicConstraints = critical,CA:true
    nameConstraints = permitted;DNS:example.com
    [modern]
    subjectAltName = DNS:localhost,IP:127.0.0.1
    [elsewhere]
    subjectAltName = DNS:example.com
    [client]
    extendedKeyUsage = clientAuth
";

const MODES: &str = "
    | {at} user=admin | {tls admin}
    | {at} user=admin sslmode=disable | a shop.public admin plain
    | {at} user=admin sslmode=allow | a shop.public admin plain
    | {at} user=tina sslmode=allow | {tls tina}
    | {at} user=paul sslmode=prefer | a shop.public paul plain
    | {at} user=paul sslmode=require | !pg_hba.conf
    | {at} user=admin sslmode=require ssl_max_protocol_version=TLSv1.2 sslsni=0 | a shop.public admin TLSv1.2
    | {at} user=sam password=sesame channel_binding=require | {tls sam}
    | hostaddr=127.0.0.1 port={a} dbname=shop user=admin sslmode=require | {tls admin}
    | {at} user=admin sslmode=require sslrootcert={data}/missing | !sslrootcert | psql: {tls admin}
    | {at} user=admin sslmode=require sslrootcert={data}/alone.crt | !UnknownIssuer
    | {at} user=admin sslmode=prefer sslrootcert={data}/alone.crt | !UnknownIssuer | psql: a shop.public admin plain
    | {at} user=admin sslrootcert={data}/alone.crt | !UnknownIssuer | psql: a shop.public admin plain
    | {at} user=admin sslmode=verify-ca | !sslrootcert
    | {at} user=admin sslmode=verify-full | !set sslrootcert
    HOME={folder}/bad | {at} user=admin sslmode=verify-full | !no authority in {folder}/bad/.postgresql/root.crt
    | {at} user=admin {verified} | {tls admin}
    | {at} user=admin {verified} host=127.0.0.1 | !NotValidForName
    | {at} user=admin {verified} host=127.0.0.1 sslmode=verify-ca | {tls admin}
    | {at} user=admin {verified} sslcrl={data}/root.crt | !sslcrl
    HOME={folder}/good | {at} user=carl sslmode=verify-full | {tls carl}
    HOME={folder}/good | postgres://carl@localhost:{a}/shop?sslmode=verify-ca | {tls carl}
    HOME={folder}/bad | {at} user=admin sslmode=require | !UnknownIssuer
    HOME={folder}/bad | postgres://admin@localhost:{a}/shop?sslmode=require | !UnknownIssuer
    HOME={folder}/bad | postgres://admin@localhost:{a}/shop | !UnknownIssuer | psql: a shop.public admin plain
    HOME={folder}/bad | {at} user=admin | !UnknownIssuer | psql: a shop.public admin plain
    HOME={folder}/good | postgres://admin@localhost:{a}/shop | {tls admin}
    PGSSLCERT={data}/carl.crt PGSSLKEY={data}/carl.key | postgres://carl@localhost:{a}/shop | {tls carl}
    | {at} user=carl sslmode=require | !valid client certificate
    | {at} user=carl sslmode=require sslcert={data}/carl.crt sslkey={folder}/public.key | !chmod 600
    | {at} user=carl sslmode=require sslcert={data}/carl.crt sslkey={data}/locked.key sslpassword=sesame | !sslpassword | psql: {tls carl}";

/// The server's certificate, and the cases for it.
const SERVERS: [(&str, &str); 9] = [
    ("chained", MODES),
    (
        "alone",
        "| {at} user=admin sslmode=require | {tls admin}
         | {at} user=admin {verified} sslrootcert={data}/alone.crt | {tls admin}
         | {at} user=admin {verified} | !UnknownIssuer",
    ),
    (
        "modern",
        "| {at} user=admin {verified} host=127.0.0.1 | {tls admin}
         | {at} user=admin {verified} host=other hostaddr=127.0.0.1 | !not valid for name
         | {at} user=admin sslmode=verify-full | !UnknownIssuer: no authority of the operating system
         SSL_CERT_FILE=/dev/null | {at} user=admin sslmode=verify-full | !install the package ca-certificates
         SSL_CERT_FILE={data}/root.crt | {at} user=admin sslmode=verify-full | {tls admin} | psql: !",
    ),
    ("elsewhere", "| {at} user=admin {verified} | !not valid for name"),
    ("client", "| {at} user=admin {verified} | !certificate"),
    ("expired", "| {at} user=admin {verified} | !certificate"),
    ("counterfeit", "| {at} user=admin {verified} | !certificate"),
    ("usurper", "| {at} user=admin {verified} | !UnknownIssuer"),
    ("outside", "| {at} user=admin {verified} | !certificate | psql: {tls admin}"),
];

#[tokio::test]
#[ignore = "needs PostgreSQL and openssl"]
async fn contract_c65_tls_is_used_and_checked_as_by_psql() {
    let mut lab = Lab::new(&["a"]).await;
    lab.create_store(0, "shop", "public").await;
    let data = lab.servers[0].folder().to_owned();
    let read = |name: &str| fs::read_to_string(data.join(name)).unwrap();
    fs::write(data.join("extensions"), EXTENSIONS).unwrap();
    lab.openssl(CERTIFICATES);
    for (chain, first, second) in [
        ("outside.crt", "chained.crt", "limited.crt"),
        ("chained.crt", "chained.crt", "middle.crt"),
        ("usurper.crt", "usurper.crt", "carl.crt"),
    ] {
        fs::write(data.join(chain), read(first) + &read(second)).unwrap();
    }
    lab.write("good/.postgresql/root.crt", 0o644, &read("root.crt"));
    lab.write("good/.postgresql/postgresql.crt", 0o644, &read("carl.crt"));
    lab.write("good/.postgresql/postgresql.key", 0o600, &read("carl.key"));
    lab.write("bad/.postgresql/root.crt", 0o644, &read("alone.crt"));
    lab.write("public.key", 0o644, &read("carl.key"));

    for (name, table) in SERVERS {
        if name != "alone" {
            fs::hard_link(data.join("leaf.key"), data.join(format!("{name}.key"))).unwrap();
        }
        lab.use_certificate(name).await;
        let table =
            ["admin", "tina", "sam", "carl"]
                .iter()
                .fold(table.to_owned(), |table, user| {
                    table.replace(
                        &format!("{{tls {user}}}"),
                        &format!("a shop.public {user} TLSv1.3"),
                    )
                });
        let table = table
            .replace("{at}", "host=localhost port={a} dbname=shop")
            .replace(
                "{verified}",
                "sslmode=verify-full sslrootcert={data}/root.crt",
            );
        println!("with the certificate `{name}`");
        lab.compare(&table).await;
    }
}
