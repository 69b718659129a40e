//! Faults for the nodes of a Helm release, injected with `kubectl`.

use std::time::Duration;

use anyhow::{Context, bail, ensure};
use serde_json::{Value, json};
use tokio::process::Command;

use super::injector::{Injector, wait_for_recovery};
use super::process::{self, Output};
use super::status::{self, Cli, Leader};
use crate::plan::Fault;

/// How long `kubectl` may take; and with a pod's graceful shutdown.
const COMMAND_LIMIT: Duration = Duration::from_secs(60);
const DELETE_LIMIT: Duration = Duration::from_mins(10);

/// How long a network plugin gets to enforce a new policy.
const POLICY_DELAY: Duration = Duration::from_secs(2);

/// The label of an isolated pod. The chart's NetworkPolicies skip a pod that has it.
const ISOLATED: &str = "hikyaku/isolated";

/// How often the removal of an isolation is attempted.
const UNDO_ATTEMPTS: usize = 3;

/// A release of the chart, and the fault in progress.
#[derive(Debug)]
pub struct Release {
    name: String,
    namespace: String,
    /// Fixed at the start, so that `kubectl config use-context` does not redirect faults. Empty inside a pod.
    context: String,
    /// Whether faults may exceed the cluster's fault tolerance.
    force: bool,
    /// The pods of the nodes.
    pods: Vec<String>,
    victim: Option<Victim>,
}

#[derive(Debug)]
struct Victim {
    pod: String,
    leader: Leader,
    restarts: u64,
}

impl Release {
    /// Finds a release, and checks that it supports `faults`. Changes nothing.
    pub async fn find(
        name: &str,
        namespace: Option<&str>,
        context: Option<&str>,
        force: bool,
        faults: &[Fault],
    ) -> anyhow::Result<Self> {
        let mut release = Self {
            name: name.to_owned(),
            namespace: namespace.unwrap_or_default().to_owned(),
            context: context.unwrap_or_default().to_owned(),
            force,
            pods: Vec::new(),
            victim: None,
        };
        if release.context.is_empty() {
            let current = release
                .kubectl(&["config", "current-context"])
                .await?
                .success();
            current
                .unwrap_or_default()
                .trim()
                .clone_into(&mut release.context);
        }
        let selector = format!(
            "--selector={},app.kubernetes.io/component=node",
            release.selector()
        );
        let sets = release.get(&["statefulsets", &selector]).await?;
        let set = &sets["items"][0];
        let (Some(set_name), Some(found_in)) = (
            set["metadata"]["name"].as_str(),
            set["metadata"]["namespace"].as_str(),
        ) else {
            bail!(
                "no Hikyaku release {name:?} in {}",
                namespace.map_or("the current namespace".to_owned(), |it| format!(
                    "the namespace {it:?}"
                ))
            );
        };
        found_in.clone_into(&mut release.namespace);
        let ordinals = 0..set["spec"]["replicas"].as_u64().unwrap_or_default();
        release.pods = ordinals
            .map(|ordinal| format!("{set_name}-{ordinal}"))
            .collect();

        let policy = release.policy_name();
        let leftover = release.kubectl(&["get", "networkpolicy", &policy]).await?;
        ensure!(
            !leftover.status.success(),
            "another run has isolated a pod; if that run has ended, {}",
            release.manual_undo()
        );
        if faults
            .iter()
            .any(|it| matches!(it, Fault::Kill | Fault::Partition))
        {
            let supported = release.hikyaku(&["fault", "check"]).await?.success();
            supported.context("the faults kill and partition need version 0.6.0 or later as the first process of its container")?;
        }
        Ok(release)
    }

    /// The release in words.
    pub fn describe(&self) -> String {
        let Self {
            name,
            namespace,
            context,
            pods,
            ..
        } = self;
        let context = if context.is_empty() { "none" } else { context };
        format!(
            "Helm release {name} with {} nodes, namespace {namespace}, Kubernetes context {context}",
            pods.len()
        )
    }

    fn selector(&self) -> String {
        format!(
            "app.kubernetes.io/name=hikyaku,app.kubernetes.io/instance={}",
            self.name
        )
    }

    fn policy_name(&self) -> String {
        format!("hikyaku-chaos-{}", self.name)
    }

    fn manual_undo(&self) -> String {
        let (namespace, selector, policy) = (&self.namespace, self.selector(), self.policy_name());
        format!(
            "run `kubectl label pods -n {namespace} -l {selector} {ISOLATED}-` and \
             `kubectl delete networkpolicy -n {namespace} {policy}`"
        )
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new("kubectl");
        for (flag, value) in [("context", &self.context), ("namespace", &self.namespace)] {
            command.args((!value.is_empty()).then(|| format!("--{flag}={value}")));
        }
        command.args(arguments);
        command
    }

    async fn kubectl(&self, arguments: &[&str]) -> anyhow::Result<Output> {
        process::run(&mut self.command(arguments), "", COMMAND_LIMIT).await
    }

    async fn get(&self, arguments: &[&str]) -> anyhow::Result<Value> {
        let output = self
            .kubectl(&[&["get", "--output=json"], arguments].concat())
            .await?;
        serde_json::from_str(&output.success()?).context("unexpected output of kubectl")
    }

    async fn exec(&self, pod: &str, arguments: &[&str]) -> anyhow::Result<Output> {
        self.kubectl(
            &[
                &["exec", pod, "--container=hikyaku", "--", "hikyaku"],
                arguments,
            ]
            .concat(),
        )
        .await
    }

    /// How often the node's container has exited.
    async fn restarts(&self, pod: &str) -> anyhow::Result<u64> {
        let pod = self.get(&["pod", pod]).await?;
        let mut containers = pod["status"]["containerStatuses"]
            .as_array()
            .into_iter()
            .flatten();
        let container = containers
            .find(|it| it["name"] == "hikyaku")
            .context("the pod has not started")?;
        let is_down = container["state"]["running"].is_null();
        Ok(container["restartCount"].as_u64().unwrap_or_default() + u64::from(is_down))
    }

    /// Why Kubernetes does not consider all nodes ready.
    async fn unready_pod(&self) -> anyhow::Result<Option<String>> {
        let pods = self
            .get(&["pods", &format!("--selector={}", self.selector())])
            .await?;
        let is_ready = |name: &&String| {
            let mut all = pods["items"].as_array().into_iter().flatten();
            all.find(|it| it["metadata"]["name"] == **name)
                .is_some_and(|pod| {
                    let mut conditions =
                        pod["status"]["conditions"].as_array().into_iter().flatten();
                    pod["metadata"]["deletionTimestamp"].is_null()
                        && conditions.any(|it| it["type"] == "Ready" && it["status"] == "True")
                })
        };
        Ok(self
            .pods
            .iter()
            .find(|it| !is_ready(it))
            .map(|pod| format!("the pod {pod} is not ready")))
    }

    async fn problem(&self) -> anyhow::Result<Option<String>> {
        let health = status::health(self).await?;
        if self.force {
            return Ok(health.outage());
        }
        let intolerant =
            (health.may_fail == 0).then(|| "the cluster tolerates no node failure".to_owned());
        let problem = self
            .unready_pod()
            .await?
            .or_else(|| health.problem())
            .or(intolerant);
        Ok(problem.map(|it| format!("{it}; --force injects faults anyway")))
    }

    async fn delete(&self, pod: &str) -> anyhow::Result<()> {
        let mut command = self.command(&["delete", "pod", pod]);
        process::run(&mut command, "", DELETE_LIMIT)
            .await?
            .success()
            .map(drop)
    }

    async fn restart_in_turn(&mut self) -> anyhow::Result<()> {
        for pod in self.pods.clone().iter().rev() {
            wait_for_recovery(self).await?;
            self.delete(pod).await?;
        }
        Ok(())
    }

    async fn isolate(&self, pod: &str) -> anyhow::Result<()> {
        let policy = json!({
            "apiVersion": "networking.k8s.io/v1",
            "kind": "NetworkPolicy",
            "metadata": { "name": self.policy_name() },
            "spec": {
                "podSelector": { "matchLabels": { "app.kubernetes.io/instance": self.name, ISOLATED: "true" } },
                "policyTypes": ["Ingress", "Egress"],
            },
        });
        // The policy comes first and goes last, so that the pod is never without one.
        let mut create = self.command(&["create", "--filename=-"]);
        process::run(&mut create, &policy.to_string(), COMMAND_LIMIT)
            .await?
            .success()?;
        self.kubectl(&[
            "label",
            "pod",
            pod,
            "--overwrite",
            &format!("{ISOLATED}=true"),
        ])
        .await?
        .success()?;
        tokio::time::sleep(POLICY_DELAY).await;
        self.exec(pod, &["fault", "disconnect"])
            .await?
            .success()
            .map(drop)
    }

    async fn reconnect(&self) -> anyhow::Result<()> {
        let selector = format!("--selector={},{ISOLATED}", self.selector());
        self.kubectl(&["label", "pods", &selector, &format!("{ISOLATED}-")])
            .await?
            .success()?;
        let delete = [
            "delete",
            "networkpolicy",
            &self.policy_name(),
            "--ignore-not-found",
        ];
        self.kubectl(&delete).await?.success().map(drop)
    }
}

impl Cli for Release {
    async fn hikyaku(&self, arguments: &[&str]) -> anyhow::Result<Output> {
        let victim = self.victim.as_ref().map(|it| &it.pod);
        let mut last = None;
        for pod in self.pods.iter().filter(|it| Some(*it) != victim) {
            let output = self.exec(pod, arguments).await?;
            if output.status.success() || !output.stdout.is_empty() {
                return Ok(output);
            }
            last = Some(output);
        }
        last.context("the release has no other node")
    }
}

impl Injector for Release {
    async fn obstacle(&mut self) -> anyhow::Result<Option<String>> {
        Ok(self
            .problem()
            .await
            .unwrap_or_else(|error| Some(format!("{error:#}"))))
    }

    async fn check_queues(&mut self, prefix: &str) -> anyhow::Result<()> {
        let listed = self
            .hikyaku(&["queue", "list", prefix, "--all-tenants"])
            .await?
            .success()?;
        ensure!(
            listed.contains(prefix),
            "the endpoint does not belong to the release {}",
            self.name
        );
        Ok(())
    }

    async fn choose(&mut self, fault: Fault, rng: &mut fastrand::Rng) -> anyhow::Result<String> {
        if fault == Fault::Restart {
            return Ok("all nodes".to_owned());
        }
        let leader = status::choose_leader(self, self.pods.len(), rng).await?;
        let host = leader.address.split(['.', ':']).next();
        let pod = self.pods.iter().find(|it| Some(it.as_str()) == host);
        let pod = pod
            .with_context(|| {
                format!(
                    "the leader at {} is not a pod of the release",
                    leader.address
                )
            })?
            .clone();
        let text = format!("pod {pod}, the leader of partition {}", leader.partition);
        let restarts = self.restarts(&pod).await?;
        self.victim = Some(Victim {
            pod,
            leader,
            restarts,
        });
        Ok(text)
    }

    async fn inject(&mut self, fault: Fault) -> anyhow::Result<()> {
        match (fault, self.victim.as_ref().map(|it| it.pod.as_str())) {
            (Fault::Restart, _) => self.restart_in_turn().await,
            (Fault::Delete, Some(pod)) => self.delete(pod).await,
            // The command usually dies with its container, so its status says nothing.
            (Fault::Kill, Some(pod)) => self.exec(pod, &["fault", "crash"]).await.map(drop),
            (Fault::Partition, Some(pod)) => self.isolate(pod).await,
            _ => bail!("a Helm release does not support it"),
        }
    }

    async fn took_effect(&mut self, fault: Fault) -> anyhow::Result<Option<bool>> {
        Ok(Some(match (fault, &self.victim) {
            (Fault::Kill, Some(victim)) => self
                .restarts(&victim.pod)
                .await
                .is_ok_and(|it| it > victim.restarts),
            (Fault::Partition, Some(victim)) => {
                let is_replaced = status::is_replaced(self, &victim.leader).await;
                if !is_replaced {
                    // The policy may have come into force only after the node had reconnected.
                    self.exec(&victim.pod, &["fault", "disconnect"]).await.ok();
                }
                is_replaced
            }
            // `kubectl delete` has waited until the pod was gone.
            _ => true,
        }))
    }

    async fn undo(&mut self, fault: Fault) -> anyhow::Result<()> {
        self.victim = None;
        if fault != Fault::Partition {
            return Ok(());
        }
        for _ in 1..UNDO_ATTEMPTS {
            if self.reconnect().await.is_ok() {
                return Ok(());
            }
            tokio::time::sleep(POLICY_DELAY).await;
        }
        self.reconnect().await.with_context(|| self.manual_undo())
    }
}
