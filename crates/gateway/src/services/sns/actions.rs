//! Runs the actions that do not publish.

use hikyaku_sns::error::SnsError;
use hikyaku_sns::policy;
use hikyaku_sns::request::Request;
use hikyaku_sns::response::{Empty, Subscribed, Tag, TagList, Topic};

use super::call::Call;
use super::{confirmations, subscriptions, topics};

/// Runs an authorised request. An action without a result element has an empty output.
pub(super) async fn run(request: Request<'_>, call: &Call<'_>) -> Result<Vec<u8>, SnsError> {
    let no_output = |()| Vec::new();
    match request {
        Request::CreateTopic {
            name,
            attributes,
            tags,
        } => {
            let topic_arn = topics::create(call, name, attributes, tags)
                .await?
                .to_string();
            Ok(call.answer(&Topic { topic_arn }))
        }
        Request::DeleteTopic(_) => topics::delete(call).await.map(no_output),
        Request::ListTopics { after } => Ok(call.answer(&topics::list(call, after.as_deref()))),
        Request::GetTopicAttributes(_) => Ok(call.answer(&topics::attributes(call)?)),
        Request::SetTopicAttributes { name, value, .. } => {
            let given = [(name.to_owned(), value.to_owned())].into();
            topics::set_attributes(call, given).await.map(no_output)
        }
        Request::AddPermission {
            topic,
            label,
            accounts,
            actions,
        } => {
            let edit = |current: &str| {
                policy::add_permission(current, &topic, label, &accounts, &actions).map(Some)
            };
            topics::edit_policy(call, edit).await.map(no_output)
        }
        Request::RemovePermission { label, .. } => {
            let edit = |current: &str| policy::remove_permission(current, label);
            topics::edit_policy(call, edit).await.map(no_output)
        }
        Request::TagResource { tags, .. } => topics::tag(call, tags)
            .await
            .map(|()| call.answer(&Empty {})),
        Request::UntagResource { keys, .. } => {
            let keys = keys.into_iter().map(str::to_owned).collect();
            topics::untag(call, keys)
                .await
                .map(|()| call.answer(&Empty {}))
        }
        Request::ListTagsForResource(_) => {
            let tags = call.topic()?.tags.clone().into_iter();
            let tags = tags.map(|(key, value)| Tag { key, value }).collect();
            Ok(call.answer(&TagList { tags }))
        }
        Request::Subscribe {
            protocol,
            endpoint,
            attributes,
            returns_arn,
            ..
        } => {
            let (arn, is_confirmed) =
                subscriptions::subscribe(call, protocol, endpoint, &attributes).await?;
            let subscription_arn = match is_confirmed || returns_arn {
                true => arn.to_string(),
                false => "pending confirmation".to_owned(),
            };
            Ok(call.answer(&Subscribed { subscription_arn }))
        }
        Request::ConfirmSubscription {
            token,
            authenticate,
            ..
        } => {
            let subscription_arn = confirmations::confirm(call, token, authenticate)
                .await?
                .to_string();
            Ok(call.answer(&Subscribed { subscription_arn }))
        }
        Request::Unsubscribe(arn) => subscriptions::unsubscribe(call, &arn).await.map(no_output),
        Request::GetSubscriptionAttributes(_) => {
            Ok(call.answer(&subscriptions::attributes(call).await?))
        }
        Request::SetSubscriptionAttributes { name, value, .. } => {
            let changes = [(name.to_owned(), value.map(str::to_owned))].into();
            subscriptions::set_attributes(call, &changes)
                .await
                .map(no_output)
        }
        Request::ListSubscriptions { after } => {
            Ok(call.answer(&subscriptions::list(call, None, after)?))
        }
        Request::ListSubscriptionsByTopic { after, .. } => {
            Ok(call.answer(&subscriptions::list(call, Some(call.topic()?), after)?))
        }
        Request::Publish { .. } | Request::PublishBatch { .. } => {
            unreachable!("publishes have futures of their own")
        }
    }
}
