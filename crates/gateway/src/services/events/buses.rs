//! The actions on buses. The default bus always exists, but has no record before its first write.

use hikyaku_aws::error::AwsError;
use hikyaku_aws::page::Page;
use hikyaku_aws::tag_list::Tags;
use hikyaku_cluster::ControlError;
use hikyaku_delivery::records::check_tags;
use hikyaku_events::arn::{DEFAULT_BUS, bus_arn};
use hikyaku_events::bus::BusSettings;
use hikyaku_events::error::EventsError;
use hikyaku_events::response::{BusDescription, Buses, CreatedBus};
use hikyaku_metadata::{CreateSource, EventError, Feature, QueueRecord, SourceChange, SourceKind};
use hikyaku_queue::QueueId;

use super::call::Call;
use super::errors::{of_change, unavailable, unreadable};

/// How often an edit is tried while other requests change the same resource.
pub(crate) const EDIT_ATTEMPTS: usize = 32;

pub(super) async fn create(
    call: &Call<'_>,
    settings: BusSettings,
    tags: Tags,
) -> Result<CreatedBus, EventsError> {
    let name = &call.resources().bus_name;
    check_tags(call.node, &tags, EventsError::validation).await?;
    let command = CreateSource {
        definition: settings.encode(),
        tags,
        ..CreateSource::new(SourceKind::Bus, call.tenant.id, name)
    };
    let created = call.node.create_source(command).await;
    created.map_err(|error| of_change(call, error))?;
    warn_of_dead_letter_queue(call, &settings);
    Ok(CreatedBus {
        event_bus_arn: bus_arn(call.region, &call.tenant.account, name),
        settings: in_shown_region(call, settings),
    })
}

/// Replaces the settings by what `edit` makes of the stored ones. It runs again if another request changes them meanwhile.
pub(crate) async fn update(
    call: &Call<'_>,
    edit: impl Fn(BusSettings) -> BusSettings,
) -> Result<BusDescription, EventsError> {
    let (catalogue, bus) = (call.node.catalogue(), id_for_write(call).await?);
    for _ in 0..EDIT_ATTEMPTS {
        let expected = catalogue
            .get(bus)
            .map(|record| record.definition().to_owned())
            .unwrap_or_default();
        let settings = edit(BusSettings::decode(&expected).ok_or_else(unreadable)?);
        let definition = settings.encode();
        let change = if catalogue.formats().supports(Feature::ConditionalEdits) {
            SourceChange::Redefine {
                expected,
                definition,
            }
        } else {
            SourceChange::Define(definition)
        };
        match call.node.change_source(bus, change).await {
            Ok(()) => {
                warn_of_dead_letter_queue(call, &settings);
                return Ok(without_times(call, &call.resources().bus_name, settings));
            }
            Err(ControlError::Refused(EventError::Changed)) => {
                call.node.read_barrier().await.map_err(|_| unavailable())?;
            }
            Err(error) => return Err(of_change(call, error)),
        }
    }
    Err(AwsError::throttled().into())
}

/// It is easily taken for a default of the targets.
fn warn_of_dead_letter_queue(call: &Call<'_>, settings: &BusSettings) {
    let config = settings.dead_letter_config.as_ref();
    if config.is_some_and(|config| config.arn.is_some())
        && call.delivery.log_limit.allows(call.tenant.id)
    {
        let bus = &call.resources().bus_name;
        tracing::warn!(tenant = %call.tenant.id, %bus, "the dead-letter queue of a bus gets no events; give each target a DeadLetterConfig");
    }
}

pub(super) async fn delete(call: &Call<'_>) -> Result<(), EventsError> {
    match call.resources().existing_bus()? {
        Some(_) => change(call, SourceChange::Remove).await,
        None => Err(of_change(
            call,
            ControlError::Refused(EventError::IsDefault),
        )),
    }
}

pub(super) async fn change(call: &Call<'_>, change: SourceChange) -> Result<(), EventsError> {
    if let SourceChange::Tag(tags) = &change {
        check_tags(call.node, tags, EventsError::validation).await?;
    }
    let bus = id_for_write(call).await?;
    let changed = call.node.change_source(bus, change).await;
    changed.map_err(|error| of_change(call, error))
}

/// The id of the request's bus. Creates the record of the default bus.
pub(super) async fn id_for_write(call: &Call<'_>) -> Result<QueueId, EventsError> {
    if let Some(bus) = call.resources().existing_bus()? {
        return Ok(bus.descriptor.id);
    }
    let bus = call
        .node
        .source_for_write(SourceKind::Bus, call.tenant.id, DEFAULT_BUS)
        .await;
    Ok(bus.map_err(|error| of_change(call, error))?.descriptor.id)
}

/// Describes a bus; `None` is the default bus without a record.
pub(crate) fn describe(
    call: &Call<'_>,
    bus: Option<&QueueRecord>,
) -> Result<BusDescription, EventsError> {
    let Some(bus) = bus else {
        return Ok(without_times(call, DEFAULT_BUS, BusSettings::default()));
    };
    let settings = BusSettings::decode(bus.definition()).ok_or_else(unreadable)?;
    Ok(BusDescription {
        creation_time: Some(bus.created_at_ms / 1000),
        last_modified_time: Some(bus.modified_at_ms / 1000),
        ..without_times(call, bus.own_name(), settings)
    })
}

pub(super) fn list(call: &Call<'_>, prefix: &str, page: &Page) -> Result<Buses, EventsError> {
    let records = call.node.catalogue().sources(
        SourceKind::Bus,
        call.tenant.id,
        prefix,
        page.after.as_deref(),
        page.limit + 1,
    );
    let buses = records.iter().map(|bus| describe(call, Some(bus)));
    let mut buses = buses.collect::<Result<Vec<_>, _>>()?;
    if DEFAULT_BUS.starts_with(prefix)
        && let Err(position) = buses.binary_search_by(|bus| bus.name.as_str().cmp(DEFAULT_BUS))
    {
        buses.insert(position, describe(call, None)?);
    }
    let (event_buses, next_token) = page.select(buses, |bus| &bus.name);
    Ok(Buses {
        event_buses,
        next_token,
    })
}

/// The settings of a bus with its dead-letter queue as the caller sees it.
fn in_shown_region(call: &Call<'_>, mut settings: BusSettings) -> BusSettings {
    let config = settings.dead_letter_config.as_mut();
    if let Some(arn) = config.and_then(|config| config.arn.as_mut()) {
        *arn = call.in_shown_region(arn);
    }
    settings
}

fn without_times(call: &Call<'_>, name: &str, settings: BusSettings) -> BusDescription {
    BusDescription {
        name: name.to_owned(),
        arn: bus_arn(call.region, &call.tenant.account, name),
        settings: in_shown_region(call, settings),
        ..BusDescription::default()
    }
}
