//! Output that needs no control plane. The crate `system` tests the commands.

use controlplane::output::execution::describe_actor;
use serde_json::json;

#[test]
fn an_actor_is_shown_with_the_proxy_that_acted_for_it() {
    let actor = json!({ "type": "user", "id": "ada", "grants": [], "via": "proxy" });
    let actor = serde_json::from_value(actor).unwrap();
    assert_eq!(describe_actor(&actor), "ada (via proxy)");
}
