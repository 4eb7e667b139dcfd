//! The ACL has one owner at a time, and each way of changing it says who that is.

use std::fs;

use anyhow::{Result, ensure};
use quartet_tests::{ClusterOptions, LIMIT, story, until};
use serde_json::{Value, json};

use crate::security::users::Plant;

#[test]
fn commands_take_the_acl_over_and_say_so_and_a_watched_file_never_does() -> Result<()> {
    story(LIMIT, async {
        let home = tempfile::tempdir()?;
        let rules = |topic: &str| format!("default allow\ndeny everyone publish {topic}\n");
        let watched = home.path().join("watched");
        fs::write(&watched, rules("a"))?;
        let toml = format!("[access]\nfile = {watched:?}\n");
        let plant = Plant::start_with(ClusterOptions { nodes: 1, toml, ..ClusterOptions::default() }).await?;
        let becomes = async |owner: &str, topic: &str| {
            until(&format!("{owner} denies {topic}"), || async {
                let acl = plant.ask(0, "GET access", Value::Null, 200).await?;
                Ok(acl["owner"] == owner && acl["text"] == rules(topic))
            })
            .await
        };
        becomes("access.file", "a").await?;
        fs::write(&watched, rules("b"))?;
        becomes("access.file", "b").await?;

        let answer = plant.ask(0, "PUT access?force=true", json!({ "text": rules("c") }), 200).await?;
        ensure!(answer.to_string().contains("from access.file to operators"), "{answer}");
        fs::write(&watched, rules("c") + "deny everyone publish d\n")?;
        until("the edit is refused", || async {
            Ok(plant.tries("status").await?.stdout.contains("the owner of the ACL is operators"))
        })
        .await?;
        becomes("operators", "c").await?;

        let file = home.path().join("cluster.toml");
        fs::write(&file, format!("owner = \"plant\"\nacl = {:?}\n", rules("e")))?;
        plant
            .tries(&format!("apply {} --force", file.display()))
            .await?
            .expect_code(0)?
            .says(&["from operators to apply plant"])?;
        becomes("apply plant", "e").await?;
        plant.tries("acl show").await?.says(&["owned by apply plant"])?;

        fs::write(&watched, rules("f"))?;
        until("the file is refused again", || async {
            Ok(plant.tries("status").await?.stdout.contains("the owner of the ACL is apply plant"))
        })
        .await?;
        let loaded = plant.tries(&format!("acl load {} --force", watched.display())).await?.expect_code(0)?;
        loaded.says(&["from apply plant to access.file"])?;
        becomes("access.file", "f").await?;
        fs::write(&watched, rules("g"))?;
        becomes("access.file", "g").await?;

        fs::write(&file, format!("owner = \"plant\"\nacl = {:?}\n", rules("g")))?;
        plant
            .tries(&format!("apply {}", file.display()))
            .await?
            .expect_code(0)?
            .says(&["from access.file to apply plant"])?;
        becomes("apply plant", "g").await
    })
}
