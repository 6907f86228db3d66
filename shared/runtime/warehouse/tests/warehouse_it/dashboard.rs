//! Runs the queries of the Grafana dashboard.

use serde_json::Value;

use super::support::Client;

/// Checks that every query returns data. The tables must have rows of every kind.
pub async fn assert_every_query_returns_data(client: &Client) {
    let dashboard = include_str!("../../../../../deploy/grafana/activity.json");
    let dashboard: Value = serde_json::from_str(dashboard).unwrap();
    let workspaces = dashboard["templating"]["list"][1]["query"]
        .as_str()
        .unwrap();
    assert_eq!(client.run(workspaces).await, ["acme"]);
    let panels = dashboard["panels"].as_array().unwrap();
    assert!(panels.len() > 10);
    for panel in panels {
        for target in panel["targets"].as_array().unwrap() {
            let sql = target["rawSql"].as_str().unwrap();
            let rows = client.run(&expand(sql, "'acme','other'")).await;
            assert!(rows.first().is_some_and(|row| row != "null"), "{sql}");
            // An empty database has no workspaces to select.
            client.run(&expand(sql, "")).await;
        }
    }
}

/// Expands variables and macros as Grafana's PostgreSQL data source does.
fn expand(sql: &str, workspaces: &str) -> String {
    let mut sql = sql.replace("${workspace:sqlstring}", workspaces);
    while let Some((before, rest)) = sql.split_once("$__") {
        let (name, rest) = rest.split_once('(').unwrap();
        let (arguments, after) = rest.split_once(')').unwrap();
        let column = arguments.split(',').next().unwrap();
        let expansion = match name {
            "timeFilter" => {
                format!("{column} BETWEEN '2023-11-01T00:00:00Z' AND '2023-12-01T00:00:00Z'")
            }
            "timeGroupAlias" => {
                format!("floor(extract(epoch from {column})/3600)*3600 AS \"time\"")
            }
            _ => panic!("unknown macro `{name}`"),
        };
        sql = format!("{before}{expansion}{after}");
    }
    sql
}
