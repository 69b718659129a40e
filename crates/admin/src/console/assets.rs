//! The files of the page.

use tonic::codegen::http::StatusCode;

use super::answer::Answer;
use super::ranges;

const HTML: &str = "text/html; charset=utf-8";
const CSS: &str = "text/css; charset=utf-8";
const SVG: &str = "image/svg+xml";
const SCRIPT: &str = "text/javascript; charset=utf-8";

/// A file by its name after `/console/`, with its content type and its text.
type Asset = (&'static str, &'static str, &'static str);

macro_rules! asset {
    ($name:literal, $content_type:expr) => {
        (
            $name,
            $content_type,
            include_str!(concat!("../../console/", $name)),
        )
    };
}

const ASSETS: &[Asset] = &[
    ("", HTML, include_str!("../../console/index.html")),
    asset!("icon.svg", SVG),
    asset!("style.css", CSS),
    asset!("views.css", CSS),
    asset!("chart.css", CSS),
    asset!("forms.css", CSS),
    asset!("queue.css", CSS),
    asset!("advice.css", CSS),
    asset!("tenant.css", CSS),
    asset!("topic.css", CSS),
    asset!("access.js", SCRIPT),
    asset!("activity.js", SCRIPT),
    asset!("address.js", SCRIPT),
    asset!("api.js", SCRIPT),
    asset!("attribute_fields.js", SCRIPT),
    asset!("banner.js", SCRIPT),
    asset!("bar_chart.js", SCRIPT),
    asset!("blocked_groups.js", SCRIPT),
    asset!("bus.js", SCRIPT),
    asset!("buses.js", SCRIPT),
    asset!("chart.js", SCRIPT),
    asset!("cluster.js", SCRIPT),
    asset!("cluster_status.js", SCRIPT),
    asset!("command_line.js", SCRIPT),
    asset!("consumption.js", SCRIPT),
    asset!("dead_letter_queues.js", SCRIPT),
    asset!("dialog.js", SCRIPT),
    asset!("dom.js", SCRIPT),
    asset!("event_form.js", SCRIPT),
    asset!("event_parts.js", SCRIPT),
    asset!("figures.js", SCRIPT),
    asset!("filter_fields.js", SCRIPT),
    asset!("form.js", SCRIPT),
    asset!("format.js", SCRIPT),
    asset!("grid.js", SCRIPT),
    asset!("json_text.js", SCRIPT),
    asset!("key_actions.js", SCRIPT),
    asset!("largest_groups.js", SCRIPT),
    asset!("list_search.js", SCRIPT),
    asset!("listing.js", SCRIPT),
    asset!("main.js", SCRIPT),
    asset!("message_actions.js", SCRIPT),
    asset!("message_detail.js", SCRIPT),
    asset!("messages.js", SCRIPT),
    asset!("paging.js", SCRIPT),
    asset!("panel.js", SCRIPT),
    asset!("polling.js", SCRIPT),
    asset!("publish.js", SCRIPT),
    asset!("queue.js", SCRIPT),
    asset!("queue_actions.js", SCRIPT),
    asset!("queue_advice.js", SCRIPT),
    asset!("queue_source.js", SCRIPT),
    asset!("queues.js", SCRIPT),
    asset!("redrive.js", SCRIPT),
    asset!("replay.js", SCRIPT),
    asset!("resources.js", SCRIPT),
    asset!("runbooks.js", SCRIPT),
    asset!("schedule.js", SCRIPT),
    asset!("schedules.js", SCRIPT),
    asset!("setting_editor.js", SCRIPT),
    asset!("setting_table.js", SCRIPT),
    asset!("setting_types.js", SCRIPT),
    asset!("settings.js", SCRIPT),
    asset!("sparkline.js", SCRIPT),
    asset!("subscription.js", SCRIPT),
    asset!("subscription_problem.js", SCRIPT),
    asset!("tenant.js", SCRIPT),
    asset!("tenant_actions.js", SCRIPT),
    asset!("tenant_audit.js", SCRIPT),
    asset!("tenant_keys.js", SCRIPT),
    asset!("tenant_limits.js", SCRIPT),
    asset!("tenant_usage.js", SCRIPT),
    asset!("tenants.js", SCRIPT),
    asset!("text_search.js", SCRIPT),
    asset!("token.js", SCRIPT),
    asset!("topic.js", SCRIPT),
    asset!("topic_actions.js", SCRIPT),
    asset!("topic_diagram.js", SCRIPT),
    asset!("topics.js", SCRIPT),
];

/// The file of this name, or an error that says where the page is.
pub(super) fn answer(name: &str) -> Answer {
    let (content_type, text) = match ASSETS.iter().find(|(known, ..)| *known == name) {
        Some((_, content_type, text)) => (*content_type, (*text).to_owned()),
        None if name == "ranges.js" => (SCRIPT, ranges::module()),
        None => {
            let text = "file not found; the console is at /console/";
            return Answer::text(StatusCode::NOT_FOUND, text);
        }
    };
    Answer {
        status: StatusCode::OK,
        content_type,
        text,
    }
}

#[cfg(test)]
mod tests {
    use super::{ASSETS, SCRIPT};
    use hikyaku_cluster::ConditionKind;
    use std::collections::BTreeSet;
    use std::fs;

    #[test]
    fn runbooks_cover_every_condition_and_match_the_wording_of_problems() {
        let runbooks = include_str!("../../console/runbooks.js");
        let lists = runbooks.split("signs: [").skip(1);
        let lists = lists.map(|rest| rest.split_once(']').expect("the list ends").0);
        let mut signs: BTreeSet<&str> = lists
            .flat_map(|list| list.split('"').skip(1).step_by(2))
            .collect();
        for kind in ConditionKind::ALL {
            assert!(signs.remove(kind.name()), "{kind:?} has no runbook");
        }
        let problems = include_str!("../status/problems.rs");
        for phrase in signs {
            assert!(problems.contains(phrase), "no problem contains {phrase:?}");
        }
    }

    #[test]
    fn every_file_of_the_page_is_in_the_program() {
        let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/console");
        let files = fs::read_dir(folder).expect("the folder is beside the sources");
        let names = files.map(|file| file.expect("it can be read").file_name());
        let names = names.map(|name| name.into_string().expect("names are text"));
        let mut names: BTreeSet<String> = names.collect();
        // What only the type checker reads.
        names.retain(|name| !name.ends_with(".d.ts") && !name.ends_with(".json"));
        let embedded = ASSETS.iter().map(|(name, ..)| match *name {
            "" => "index.html".to_owned(),
            name => name.to_owned(),
        });
        assert_eq!(names, embedded.collect());
        assert!(
            ASSETS
                .iter()
                .any(|(_, content_type, _)| *content_type == SCRIPT)
        );
    }
}
