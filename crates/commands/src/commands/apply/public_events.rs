//! Reads buses and schedules through the public APIs of EventBridge and its Scheduler, at any endpoint.

use crate::connection::endpoint::{EndpointQueues, Rejection};
use crate::definitions::event_rules::{is_one_time, is_universal, table_of, validate};
use crate::definitions::home::Home;
use crate::definitions::place::Place;
use crate::definitions::tree::Definition;
use crate::times::Time;
use anyhow::{Context, Error, anyhow, bail, ensure};
use hikyaku_admin_api::attribute_table::{AttributeTable, epoch_ms};
use hikyaku_admin_api::schedules::{join_name, split_name};
use hikyaku_aws::sigv4::uri_encode;
use hikyaku_client::Api;
use hikyaku_sns::topic_attributes::ON_FULL_SUBSCRIBER;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// An action that lists, and the member of its response that has the items.
type Listing = (Api, &'static str);

type Items = anyhow::Result<Vec<Value>>;

const BUSES: Listing = (Api::Events("AWSEvents.ListEventBuses"), "EventBuses");
const RULES: Listing = (Api::Events("AWSEvents.ListRules"), "Rules");
const TARGETS: Listing = (Api::Events("AWSEvents.ListTargetsByRule"), "Targets");
const TAGS: Listing = (Api::Events("AWSEvents.ListTagsForResource"), "Tags");
const SCHEDULES: Listing = (Api::Scheduler, "Schedules");

/// The members of responses that are no settings.
#[rustfmt::skip]
const IDENTITY: [&str; 9] = [
    "Arn", "Id", "Name", "GroupName", "EventBusName", "CreationDate", "CreationTime", "LastModificationDate", "LastModifiedTime",
];

/// The buses and schedules at an endpoint.
#[derive(Default)]
pub struct PublicEvents {
    /// What a file can declare.
    pub tables: Vec<(Place, Definition)>,
    /// What it cannot declare, each with the cause.
    pub omissions: Vec<String>,
    /// The kinds that the endpoint does not list, each with the cause.
    pub unlisted: Vec<String>,
    /// Whether such a kind may exist, because listing it was denied.
    pub is_denied: bool,
    /// The error for something that it lists, but denies reading.
    pub unreadable: Option<Error>,
    /// The tables that anything sends to, each with a table that refers to it.
    pub references: BTreeMap<String, String>,
    /// The `REGION:ACCOUNT` of the last bus or schedule; empty if there is none.
    pub home: String,
}

impl PublicEvents {
    pub async fn read(endpoint: &mut EndpointQueues) -> anyhow::Result<Self> {
        let mut events = Self::default();
        let buses = list(endpoint, BUSES, json!({})).await;
        for bus in events.listed(buses, "buses and rules", "EventBridge")? {
            let place = Place::bus(text(&bus["Name"]));
            let read = events.read_bus(endpoint, &place).await;
            events.add(place, read)?;
        }
        let schedules = list(endpoint, SCHEDULES, json!("/schedules")).await;
        for schedule in events.listed(schedules, "schedules", "Scheduler")? {
            let name = join_name(text(&schedule["GroupName"]), text(&schedule["Name"]));
            let place = Place::schedule(&name);
            let read = events.read_schedule(endpoint, &place).await;
            events.add(place, read)?;
        }
        Ok(events)
    }

    fn listed(&mut self, list: Items, kind: &str, service: &str) -> Items {
        if let Err(error) = &list
            && error.is::<Rejection>()
        {
            self.is_denied |= Rejection::is_denial(error);
            let cause = format!("the endpoint has no {service} or denies listing them");
            self.unlisted.push(format!("any {kind}, because {cause}"));
            return Ok(Vec::new());
        }
        list.with_context(|| format!("cannot list the {kind}"))
    }

    fn add(
        &mut self,
        place: Place,
        read: anyhow::Result<Option<Definition>>,
    ) -> anyhow::Result<()> {
        match read.with_context(|| format!("cannot read {}", place.subject())) {
            Ok(definition) => self
                .tables
                .extend(definition.map(|definition| (place, definition))),
            // It was deleted meanwhile.
            Err(error) if Rejection::is_missing(&error) => {}
            Err(error) if error.is::<Rejection>() => self.unreadable = Some(error),
            Err(error) => return Err(error),
        }
        Ok(())
    }

    async fn read_bus(
        &mut self,
        endpoint: &mut EndpointQueues,
        place: &Place,
    ) -> anyhow::Result<Option<Definition>> {
        let input = json!({ "Name": place.name }).to_string();
        let mut members = endpoint
            .read(Api::Events("AWSEvents.DescribeEventBus"), input)
            .await?;
        self.find_home(&members)?;
        match list(endpoint, TAGS, json!({ "ResourceARN": members["Arn"] })).await {
            Ok(tags) => {
                let option = tags.iter().find(|tag| tag["Key"] == ON_FULL_SUBSCRIBER);
                members["OnFullSubscriber"] = json!(option.map(|tag| &tag["Value"]));
            }
            Err(error) => self.omit(format!(
                "any {ON_FULL_SUBSCRIBER} of {}: {error}",
                place.subject()
            )),
        }
        let bus = self.declare(place, AttributeTable::BUS, &members);
        let mut rules = BTreeMap::new();
        let input = json!({ "EventBusName": place.name });
        for members in list(endpoint, RULES, input).await? {
            let input = json!({ "EventBusName": place.name, "Rule": members["Name"] });
            let listed = match list(endpoint, TARGETS, input).await {
                Err(error) if Rejection::is_missing(&error) => continue,
                listed => listed?,
            };
            let place = place.child(text(&members["Name"]));
            let rule = self.declare(&place, AttributeTable::RULE, &members);
            let targets = listed.iter().filter_map(|members| {
                let place = place.child(text(&members["Id"]));
                let target = self.declare(&place, AttributeTable::TARGET, members)?;
                Some((place.name, target))
            });
            let children = targets.collect();
            rules.extend(rule.map(|rule| (place.name, Definition { children, ..rule })));
        }
        Ok(bus.map(|bus| Definition {
            children: rules,
            ..bus
        }))
    }

    async fn read_schedule(
        &mut self,
        endpoint: &mut EndpointQueues,
        place: &Place,
    ) -> anyhow::Result<Option<Definition>> {
        let (group, name) = split_name(&place.name);
        let path = format!(
            "/schedules/{}?groupName={}",
            uri_encode(name),
            uri_encode(group)
        );
        let members = endpoint.read(Api::Scheduler, path).await?;
        self.find_home(&members)?;
        Ok(self.declare(place, AttributeTable::SCHEDULE, &members))
    }

    fn find_home(&mut self, members: &Value) -> anyhow::Result<()> {
        let home = Home::of_arn(text(&members["Arn"]));
        self.home = home.context("the response has no valid ARN")?.to_string();
        Ok(())
    }

    /// The definition in a response; `None` if a file cannot declare it. Its destinations are recorded either way.
    fn declare(
        &mut self,
        place: &Place,
        known: AttributeTable,
        members: &Value,
    ) -> Option<Definition> {
        let target = members.get("Target").unwrap_or(members);
        for destination in destinations(target) {
            self.references
                .insert(table_of(&destination, &self.home), place.table.clone());
        }
        let request = request_of(place, known, members, &self.home);
        let request = request.map_err(|cause| self.omit(format!("{}: {cause}", place.subject())));
        let request = request.ok()?;
        for (given, kept) in [
            (members, &request),
            (&members["Target"], &request["Target"]),
        ] {
            for (member, value) in given.as_object().into_iter().flatten() {
                let is_empty = [Value::Null, json!(""), json!({}), json!([])].contains(value);
                if !is_empty && kept.get(member).is_none() && !IDENTITY.contains(&member.as_str()) {
                    self.omit(format!("the {member} of {}", place.subject()));
                }
            }
        }
        Some(Definition::new(known.attributes(members, &self.home)))
    }

    fn omit(&mut self, what: String) {
        self.omissions.push(what);
    }
}

/// The members that a file keeps. Fails for what `apply` would reject, and for what an admin port does not export either.
fn request_of(
    place: &Place,
    known: AttributeTable,
    members: &Value,
    home: &str,
) -> anyhow::Result<Value> {
    let manager = text(&members["ManagedBy"]);
    ensure!(manager.is_empty(), "{manager} manages it");
    let expression = text(&members["ScheduleExpression"]);
    ensure!(!is_one_time(expression), "it is a one-time schedule");
    let end_ms = epoch_ms(&members["EndDate"]).unwrap_or(u64::MAX);
    ensure!(end_ms > Time::Relative(0).future_ms(), "it has ended");
    let request = known.request(&known.attributes(members, home), home);
    let request = request.map_err(|invalid| anyhow!("{}: {}", invalid.name, invalid.cause))?;
    validate(place, request.clone(), home).map(|()| request)
}

/// The ARNs or names of what a target sends to. A queue's URL counts whatever its account.
fn destinations(target: &Value) -> impl Iterator<Item = String> {
    let arn = text(&target["Arn"]);
    let request = is_universal(arn).then(|| serde_json::from_str(text(&target["Input"])).ok());
    let request: Value = request.flatten().unwrap_or_default();
    let queue = text(&request["QueueUrl"])
        .trim_end_matches('/')
        .rsplit('/')
        .next();
    let dead_letters = text(&target["DeadLetterConfig"]["Arn"]);
    let all = [
        arn,
        dead_letters,
        queue.unwrap_or_default(),
        text(&request["TopicArn"]),
        text(&request["TargetArn"]),
    ];
    all.map(str::to_owned)
        .into_iter()
        .filter(|destination| !destination.is_empty())
}

/// The items from all pages. The Scheduler's input is a path.
async fn list(endpoint: &mut EndpointQueues, (api, member): Listing, mut input: Value) -> Items {
    let (mut items, mut tokens) = (Vec::new(), BTreeSet::new());
    let mut request = input
        .as_str()
        .map_or_else(|| input.to_string(), str::to_owned);
    loop {
        let page = match endpoint.read(api, request).await {
            // No longer a rejection, which would count as a missing service or resource.
            Err(error) if !tokens.is_empty() => bail!("a later page failed: {error}"),
            page => page?,
        };
        items.extend(page[member].as_array().cloned().unwrap_or_default());
        let token = text(&page["NextToken"]);
        if token.is_empty() {
            return Ok(items);
        }
        ensure!(
            tokens.insert(token.to_owned()),
            "the server returned the same page twice"
        );
        request = if let Some(path) = input.as_str() {
            format!("{path}?NextToken={}", uri_encode(token))
        } else {
            input["NextToken"] = token.into();
            input.to_string()
        };
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
