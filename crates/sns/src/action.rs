//! The actions of SNS, and their names in the Query protocol and in policies.

use hikyaku_aws::action::ApiAction;
use hikyaku_aws::policy::PolicyAction;
use hikyaku_aws::protocol::query::{QueryName, Shape};

/// The value of the parameter `Version`.
pub const API_VERSION: &str = "2010-03-31";

hikyaku_aws::actions! {
    /// The supported actions.
    pub enum Action {
        /// Adds a statement to a topic's policy.
        AddPermission,
        /// Confirms a subscription with its token.
        ConfirmSubscription,
        /// Creates a topic, or finds an equal one.
        CreateTopic,
        /// Deletes a topic with its subscriptions.
        DeleteTopic,
        /// Reads the attributes of a subscription.
        GetSubscriptionAttributes,
        /// Reads the attributes of a topic.
        GetTopicAttributes,
        /// Lists the caller's subscriptions.
        ListSubscriptions,
        /// Lists the subscriptions of a topic.
        ListSubscriptionsByTopic,
        /// Lists the tags of a topic.
        ListTagsForResource,
        /// Lists the caller's topics.
        ListTopics,
        /// Publishes a message.
        Publish,
        /// Publishes up to ten messages.
        PublishBatch,
        /// Removes a statement from a topic's policy.
        RemovePermission,
        /// Sets an attribute of a subscription.
        SetSubscriptionAttributes,
        /// Sets an attribute of a topic.
        SetTopicAttributes,
        /// Subscribes an endpoint to a topic.
        Subscribe,
        /// Adds tags to a topic.
        TagResource,
        /// Ends a subscription.
        Unsubscribe,
        /// Removes tags from a topic.
        UntagResource,
    }
}

impl ApiAction for Action {
    const SERVICE: &'static str = "sns";
    const TARGET_PREFIX: Option<&'static str> = None;
    const XML_NAMESPACE: &'static str = "http://sns.amazonaws.com/doc/2010-03-31/";

    /// Lists and maps are not flattened: their items are named `member` and `entry`, and so are the fields for them.
    fn query_name(self, name: &str) -> QueryName<'_> {
        let shape = match name.rsplit('.').next() {
            Some("member" | "entry") => Shape::List,
            _ => Shape::Single,
        };
        QueryName { name, shape }
    }
}

impl Action {
    /// The name in metrics, usage and the audit log, which must differ from those of SQS.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::AddPermission => "AddTopicPermission",
            Self::RemovePermission => "RemoveTopicPermission",
            other => other.name(),
        }
    }

    /// The name by which policies permit this action. `Publish` covers batches.
    #[must_use]
    pub const fn permission(self) -> &'static str {
        match self {
            Self::PublishBatch => Self::Publish.name(),
            other => other.name(),
        }
    }

    /// The action as policies see it.
    #[must_use]
    pub const fn in_policies(self) -> PolicyAction {
        PolicyAction {
            service: Self::SERVICE,
            name: self.permission(),
            is_grantable: !matches!(
                self,
                Self::CreateTopic | Self::ListTopics | Self::ListSubscriptions
            ),
            repairs_policy: matches!(self, Self::GetTopicAttributes | Self::SetTopicAttributes),
        }
    }
}
