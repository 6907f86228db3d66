//! Pagination: no item is repeated or skipped, even when items are added between pages.

use contracts::plan::Mode;
use serde_json::json;

use super::{
    in_process::{Caller, READER, STRANGER, World},
    queries::{execution_ids, items},
    story::echo,
};

#[tokio::test]
async fn pages_contain_every_row_once_while_rows_are_added() {
    let world = World::with_policy().await;
    let mut all = Vec::new();
    for _ in 0..10 {
        let (id, _) = world.story.received(Mode::Autonomous, &echo()).await;
        all.insert(0, id.to_string());
    }
    let (projector, caller) = world.projector_for(READER).await;
    let mut path = format!("/v1/executions?limit=3&atLeast={}", world.story.end().await);
    let mut listed = Vec::new();
    let mut pages = 0;
    loop {
        let list = caller.ok(&path).await;
        pages += 1;
        listed.extend(execution_ids(&list));
        let Some(next) = list["nextCursor"].as_str() else {
            break;
        };
        // Add an execution that is newer than all listed ones, and change a listed one.
        let (_, at) = world.story.received(Mode::Autonomous, &echo()).await;
        world.story.finish(all[9].parse().unwrap()).await;
        path = format!("/v1/executions?limit=3&cursor={next}&atLeast={at}");
        assert_eq!(list["total"], 9 + pages);
    }
    assert_eq!(listed, all);
    assert_eq!(pages, 4);
    projector.stop().await;
}

#[tokio::test]
async fn last_page_has_no_next_cursor() {
    let world = World::with_policy().await;
    for _ in 0..4 {
        world.story.received(Mode::Autonomous, &echo()).await;
    }
    let (projector, caller) = world.projector_for(READER).await;
    let end = world.story.end().await;
    let list = caller
        .ok(&format!("/v1/executions?limit=4&atLeast={end}"))
        .await;
    assert!(list.get("nextCursor").is_none(), "{list}");
    let list = caller.ok("/v1/executions?limit=2").await;
    let next = list["nextCursor"].as_str().unwrap();
    let list = caller
        .ok(&format!("/v1/executions?limit=2&cursor={next}"))
        .await;
    assert_eq!(items(&list).len(), 2);
    assert!(list.get("nextCursor").is_none(), "{list}");
    projector.stop().await;
}

#[tokio::test]
async fn cursor_is_valid_only_for_the_list_that_issued_it() {
    let world = World::with_policy().await;
    for _ in 0..3 {
        world.story.submitted(Mode::Autonomous, &echo()).await;
    }
    let other = world.other_workspace_with_policy().await;
    for _ in 0..3 {
        other.submitted(Mode::Autonomous, &echo()).await;
    }
    let projector = world.projector().await;
    let (caller, stranger) = (projector.caller(READER), projector.caller(STRANGER));
    let end = world.story.end().await;
    let path = format!("/v1/executions?status=completed&limit=1&atLeast={end}");
    let list = caller.ok(&path).await;
    let cursor = list["nextCursor"].as_str().unwrap();
    // The cursor works for the same list with a different page size.
    let same = format!("/v1/executions?status=completed&limit=2&cursor={cursor}");
    assert_eq!(items(&caller.ok(&same).await).len(), 2);
    let of_others = [
        caller.get(&format!("/v1/executions?cursor={cursor}")).await,
        caller
            .get(&format!("/v1/executions?status=failed&cursor={cursor}"))
            .await,
        caller.get(&format!("/v1/approvals?cursor={cursor}")).await,
        stranger.get(&same).await,
    ];
    for (index, response) in of_others.iter().enumerate() {
        Caller::refused(response, 400, "INVALID_INPUT");
        let finding = &response.1["findings"][0];
        assert_eq!(finding["path"], "/cursor");
        // The key in a cursor from a different kind of list cannot even be parsed.
        let code = if index == 2 {
            "INVALID_VALUE"
        } else {
            "CURSOR_OF_OTHER_FILTERS"
        };
        assert_eq!(finding["code"], code, "{index}");
    }
    for cursor in ["", "x", "v1", "%00", &"A".repeat(5000), &cursor[1..]] {
        let path = format!("/v1/executions?status=completed&cursor={cursor}");
        let problem = caller.get_fails(&path, 400, "INVALID_INPUT").await;
        assert_eq!(problem["findings"][0]["path"], "/cursor", "{cursor}");
    }
    let target = format!("{same}&offset=0");
    let problem = caller.get_fails(&target, 400, "INVALID_INPUT").await;
    assert_eq!(problem["findings"][0]["path"], "/offset");
    projector.stop().await;
}

#[tokio::test]
async fn skill_list_is_paginated() {
    let world = World::new();
    let (projector, caller) = world.projector_for(READER).await;
    let whole = caller.ok("/v1/skills").await;
    let all = items(&whole);
    assert!(all.len() > 1, "{whole}");
    let (mut listed, mut input) = (Vec::new(), json!({ "limit": 1 }));
    for page in caller.pages("skill.list", &mut input).await {
        assert_eq!(page["total"], all.len());
        listed.extend_from_slice(items(&page));
    }
    assert_eq!(listed, all);
    input["includeDisabled"] = true.into();
    let response = caller.post("skill.list", &input).await;
    Caller::refused(&response, 400, "INVALID_INPUT");
    projector.stop().await;
}
