//! Recognises PostgreSQL in the services of a compose file, and creates the tables there.

use super::connection::{Connection, Login, USER, within};
use super::tables::{self, SET_UP_LIMIT};
use super::{FIRST_PRIMARY, Postgres};
use history::NodeId;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use systems::compose::{Adapter, Recognizer, ServiceConfig};
use systems::{Connector, Role, Selection, SetUpError};

pub(super) const RECOGNIZER: Recognizer = Recognizer {
    program: "postgres",
    images: &["postgres", "postgresql", "postgis", "pgvector", "timescaledb"],
    adapt,
};

const PORT: u16 = 5432;

/// Moves the only primary to the front of `nodes`, and reads the port, the login and the data folders.
fn adapt(nodes: &mut [ServiceConfig], selection: &Selection) -> Result<Adapter, String> {
    move_primary_to_front(nodes)?;
    let primary = &nodes[0];
    let port = port_of(primary);
    if nodes.iter().any(|node| port_of(node) != port) {
        return Err("the servers listen on different ports".to_owned());
    }
    let system = system_of(primary, selection);
    let folder = |node: &ServiceConfig| {
        let variable = || node.variable("PGDATA").or_else(|| node.variable("POSTGRESQL_DATA_DIR"));
        Some((node.name.clone(), node.option("-D").or_else(variable)?))
    };
    let data = nodes.iter().filter_map(folder).collect();
    Ok(Adapter { system: Box::new(system), port, data, timing: None })
}

/// Sorts the primary before its replicas. Fails unless exactly one container is a primary.
fn move_primary_to_front(nodes: &mut [ServiceConfig]) -> Result<(), String> {
    let names: Vec<String> = nodes.iter().map(|node| node.name.clone()).collect();
    let is_alone = nodes.len() == 1;
    nodes.sort_by_key(|node| is_replica(node, &names));
    let primaries = nodes.iter().filter(|node| is_alone || !is_replica(node, &names));
    // In Compose, `replicas` is the number of a service's containers.
    let primary_containers: u16 = primaries.map(|node| node.service.replicas).sum();
    if primary_containers != 1 {
        return Err(format!(
            "it needs one primary and its replicas, and {} do not look like that; name one server with `-- nodes={}`",
            names.join(", "),
            names[0]
        ));
    }
    Ok(())
}

/// Returns the system with the login and the connection limit of the service `primary`.
fn system_of(primary: &ServiceConfig, selection: &Selection) -> Postgres {
    let login = login(primary);
    let has_failover = false;
    let mut system =
        Postgres::new(&Selection { arguments: Vec::new(), ..selection.clone() }, has_failover);
    let connections = setting(primary, "max_connections").or_else(|| primary.option("-N"));
    if let Some(most) = connections {
        system.arguments.push(format!("max_connections={most}"));
    }
    // These servers may keep too little log for a replica to catch up.
    system.profile.faults.recovery.is_claimed = false;
    system.login = Some(login.clone());
    system.profile.clients.set_up =
        Some(Arc::new(move |addresses| Box::pin(set_up(login.clone(), addresses))));
    system
}

/// Returns a setting from the command, given as `-c NAME=VALUE` or `--NAME=VALUE`.
fn setting(node: &ServiceConfig, name: &str) -> Option<String> {
    let spellings = [name.to_owned(), format!("--{name}"), format!("--{}", name.replace('_', "-"))];
    spellings.iter().find_map(|spelling| node.option(spelling))
}

/// Returns a variable of the official image, or its counterpart in Bitnami's.
fn variable(node: &ServiceConfig, official: &str, other: &str) -> Option<String> {
    let official = node.variable(&format!("POSTGRES_{official}"));
    official.or_else(|| node.variable(&format!("POSTGRESQL_{other}")))
}

fn port_of(node: &ServiceConfig) -> u16 {
    // Other programs of a shell line may have an option `-p` too.
    let given = [setting(node, "port"), node.option("-p"), node.variable("PGPORT")];
    let given = given.into_iter().chain([node.variable("POSTGRESQL_PORT_NUMBER")]);
    given.flatten().find_map(|port| port.parse().ok()).unwrap_or(PORT)
}

/// Guesses whether a service is a replica: by its name, its settings, or because it waits for one of the `nodes`.
fn is_replica(node: &ServiceConfig, nodes: &[String]) -> bool {
    let is_marked =
        |text: &str| ["replica", "standby", "slave"].iter().any(|mark| text.contains(mark));
    is_marked(&node.name)
        || variable(node, "REPLICATION_MODE", "REPLICATION_MODE")
            .is_some_and(|mode| is_marked(&mode))
        || node.words.iter().any(|word| word.contains("pg_basebackup"))
        || nodes.iter().any(|other| node.service.depends_on.contains_key(other))
}

/// Reads the login from the variables of the official image (`POSTGRES_…`), or else of Bitnami's (`POSTGRESQL_…`).
fn login(primary: &ServiceConfig) -> Login {
    let user = variable(primary, "USER", "USERNAME").unwrap_or_else(|| USER.to_owned());
    Login {
        password: variable(primary, "PASSWORD", "PASSWORD").unwrap_or_default(),
        database: variable(primary, "DB", "DATABASE").unwrap_or_else(|| user.clone()),
        connector: Connector::default(),
        settings: Arc::default(),
        user,
    }
}

/// Creates the tables on the primary, and checks that the other servers are replicas.
async fn set_up(login: Login, addresses: BTreeMap<NodeId, SocketAddr>) -> Result<(), SetUpError> {
    let advice = "the client logs in without TLS, as POSTGRES_USER with POSTGRES_PASSWORD";
    // In reverse order, the tables are created only after all other servers have proved to be replicas.
    for (node, address) in addresses.into_iter().rev() {
        let step = async {
            let mut sql = Connection::open(address, &login).await?;
            let is_primary = sql.role().await? == Role::Leader;
            if is_primary && node == FIRST_PRIMARY {
                tables::create(&mut sql, &login).await?;
            }
            Ok(is_primary)
        };
        let is_primary = within(SET_UP_LIMIT, step).await;
        let is_primary = is_primary.map_err(|error| tables::explain(node, &error, advice))?;
        if is_primary != (node == FIRST_PRIMARY) {
            let role = if is_primary { "a primary" } else { "a replica or read-only" };
            let why = format!(
                "{node} is {role}, but n1 must be the only primary; `-- nodes=a,b,c` chooses the servers"
            );
            return Err(SetUpError { why, is_final: true });
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn services(text: &str) -> Vec<ServiceConfig> {
        let config = serde_json::json!({ "Entrypoint": ["docker-entrypoint.sh"], "Cmd": ["postgres"], "Env": ["PGDATA=/d"] });
        ServiceConfig::parse_all(text, &serde_json::json!({ "Config": config }))
    }

    #[test]
    fn the_login_comes_from_variables_and_secrets() {
        let secret = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&secret, "a$b\n").unwrap();
        let from_file = format!(
            "POSTGRES_PASSWORD_FILE: /run/secrets/s}}, secrets: [{{source: s}}]}}}}\nsecrets: {{s: {{file: {}}}}}",
            secret.path().display()
        );
        for password in ["POSTGRES_PASSWORD: a$$b}}}", &from_file] {
            let text = format!("{{a: {{environment: {{POSTGRES_USER: shop, {password}");
            let Login { user, password, database, .. } = login(&services(&text)[0]);
            assert_eq!([user, password, database], ["shop", "a$b", "shop"]);
        }
    }

    #[test]
    fn the_only_primary_becomes_the_first_node() {
        let mut nodes =
            services("{a: {depends_on: {b: {}}, command: -p 5433}, b: {command: -c port=5433}}");
        let found = adapt(&mut nodes, &Selection::default()).unwrap();
        assert_eq!((&*nodes[0].name, found.port, &*found.data["b"]), ("b", 5433, "/d"));

        let mut apart = services("{orders: {image: a}, users: {image: a}}");
        assert!(apart.iter().all(|service| RECOGNIZER.knows(service)));
        let refusal = adapt(&mut apart, &Selection::default()).err().unwrap();
        assert!(refusal.contains("one primary and its replicas"), "{refusal}");
    }
}
