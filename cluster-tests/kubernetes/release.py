"""Packages a release, publishes it to a registry on loopback, and runs the image from there: release.py BINARY

Needs an amd64 machine, root, apt, Git, Helm, skopeo, jq and binutils for arm64. Nothing is compiled: the arm64 binary
is a single instruction, and a script stands in for Cargo on macOS. `gh` and `hikyaku chaos` are scripts that record
their arguments. Servers run in a network namespace of their own.
"""

import filecmp
import hashlib
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import yaml

from processes import expect, run, running, sqs

HELM = Path(__file__).resolve().parents[2] / "helm"
RELEASE, MACOS, MERGE, PUBLISH = (HELM / "image" / name for name in ("release", "macos", "merge", "publish"))
CHAOS = HELM / "image/chaos"
WORKFLOWS = HELM.parent / ".github/workflows"
VERSION = yaml.safe_load((HELM / "hikyaku/Chart.yaml").read_text())["version"]
REGISTRY = "127.0.0.1:5000"
IMAGE = f"{REGISTRY}/owner/hikyaku:{VERSION}"
ARCHITECTURES = ("amd64", "arm64")
REPORTS = ("hikyaku-linux-amd64.chaos.html", "hikyaku-linux-amd64.upgrade.html")
# The password is `secret`.
HTPASSWD = "user:$2b$04$a4UWdEpUZm1IOf5eEps9m.oEJpin3ez3a/c6Kg.8./x8eBASVoFSm\n"
FAKE_GH = """#!/bin/sh
case $2 in
    view) test -e "$0.arguments" ;;
    create) echo "$@" >"$0.arguments" && cat >"$0.notes" ;;
esac
"""
FAKE_CARGO = """#!/bin/sh
for target; do :; done
mkdir -p "$CARGO_TARGET_DIR/$target/dist"
echo "$@" "$CARGO_ENCODED_RUSTFLAGS" >"$CARGO_TARGET_DIR/$target/dist/hikyaku"
"""
# The last argument is the report. Status 1 means that the run did not start.
FAKE_CHAOS = """#!/bin/sh
for report; do :; done
case "$* $UPGRADE_STATUS" in *--upgrade-from*" 1") echo "the old binary does not start" >&2 && exit 1 ;; esac
echo "$@" >"$report"
echo '{"duration_ms": 1, "traffic": {"sent": 1}, "gaps": [], "power_cut_skipped": null, "files": []}'
case "$*" in *--upgrade-from*) exit "${UPGRADE_STATUS:-0}" ;; *) exit "${CHAOS_STATUS:-0}" ;; esac
"""


def install_fake(path: Path, script: str) -> str:
    """Returns a PATH in which the script comes first."""
    path.parent.mkdir(exist_ok=True)
    path.write_text(script)
    path.chmod(0o755)
    return f"{path.parent.resolve()}:{os.environ['PATH']}"


def rejected(reason: str, *command: str | Path) -> None:
    """Runs a command that has to fail with this message."""
    done = subprocess.run(command, capture_output=True, text=True, timeout=90, check=False)
    assert done.returncode != 0 and reason in done.stderr, f"{command}: {done.stderr}"


def check_workflows() -> None:
    """What actionlint cannot know: which jobs gate a release, and which may write."""
    workflows = {file.name: yaml.safe_load(file.read_text()) for file in WORKFLOWS.iterdir()}
    assert all(workflow["permissions"] == {"contents": "read"} for workflow in workflows.values())
    jobs = {name: job for workflow in workflows.values() for name, job in workflow["jobs"].items()}
    writers = {name: job for name, job in jobs.items() if "permissions" in job}
    assert set(writers) == {"publish", "attest"}
    commands = {step["run"].split()[0] for job in writers.values() for step in job["steps"] if "run" in step}
    assert commands == {"helm/image/merge", "helm/image/publish"}
    assert set(re.findall(r"needs\.(\w+)\.result == 'success'", jobs["publish"]["if"])) == {"ci", "amd64", "chaos"}
    for name in ("build", "macos"):
        steps = [step.get("run", step.get("uses")) for step in jobs[name]["steps"]]
        assert "upload-artifact" in steps[-1] and any(step.startswith(".ci/smoke ") for step in steps)
    print("ok    CI, amd64 and chaos gate a release, each binary is started first, and no job that compiles can write")


def check_previous_release() -> None:
    """Which commit an upgrade is tested from, in a repository whose only source is a version number."""
    shutil.copytree(HELM / "image", "history/helm/image")
    cargo = Path("history/bin/cargo")
    path = install_fake(cargo, '#!/bin/sh\nfor target; do :; done\ninstall -D version "$target/release/hikyaku"\n')
    previous = ["env", "--unset=CARGO_TARGET_DIR", f"PATH={path}", "history/helm/image/previous"]
    git = ["git", "-C", "history", "-c", "user.name=test", "-c", "user.email=test@localhost"]
    run(*git, "init")
    lines = []
    for version in ("0.9.0", "0.10.0", "0.11.0"):
        Path("history/version").write_text(version)
        run(*git, "add", "version")
        run(*git, "commit", "--message", version)
        lines.append(f"{version} {run(*git, 'rev-parse', 'HEAD').strip()}")

    releases = Path("history/cluster-tests/releases.txt")
    releases.parent.mkdir()
    releases.write_text("# No release.\n")
    rejected("does not end with the version and the full commit", *previous)
    releases.write_text(f"{lines[0]}\n0.10.0 {'1' * 40}\n")
    rejected("lacks the previous release", *previous)
    releases.write_text(f"{lines[0]}\r\n{lines[1]}\r\n\r\n")
    built = run(*previous)
    assert Path(built.strip()).read_text() == "0.10.0"
    install_fake(cargo, "#!/bin/sh\nexit 1\n")
    assert run(*previous) == built
    print("ok    the previous release is the last listed one, is built once, and must exist")


def check_chaos() -> None:
    """Leaves the reports in `part-chaos`."""
    install_fake(Path("chaos/hikyaku"), FAKE_CHAOS)
    run(CHAOS, "--previous", "/bin/true", "chaos/hikyaku", "part-chaos")
    plain, upgrade = (Path("part-chaos", name).read_text() for name in REPORTS)
    assert "--faults=all" in plain and "--upgrade-from" not in plain and "--upgrade-from" in upgrade
    print("ok    a chaos suite that passed has reports to publish")


def check_failed_chaos() -> None:
    """Runs a copy of the scripts, beside a changelog of its own."""
    shutil.copytree(HELM / "image", "tree/helm/image")
    for name in ("Cargo.toml", "cluster-tests"):
        Path("tree", name).symlink_to(HELM.parent / name)
    command = ["tree/helm/image/chaos", "--previous", "/bin/true", "chaos/hikyaku"]
    changelog, explanation = Path("tree/CHANGELOG.md"), "### Failed upgrade test\n\nThe old release loses messages.\n"

    changelog.write_text(f"## {VERSION}\n\n## 0.0.1\n\n{explanation}")
    rejected("FAILED: failed/runs/upgrade-", "env", "UPGRADE_STATUS=3", *command, "failed")
    rejected("has no SHA256SUMS", MERGE, "merged", "failed")

    changelog.write_text(f"## {VERSION}\n\n{explanation}")
    rejected("FAILED: broken/runs/chaos-", "env", "CHAOS_STATUS=3", *command, "broken")
    rejected("has no SHA256SUMS", MERGE, "merged", "broken")
    log = "hikyaku-linux-amd64.upgrade.log"
    run("env", "UPGRADE_STATUS=3", *command, "explained")
    assert set(Path("explained/SHA256SUMS").read_text().split()[1::2]) == {*REPORTS, log}
    run("env", "UPGRADE_STATUS=1", *command, "unstarted")
    assert set(Path("unstarted/SHA256SUMS").read_text().split()[1::2]) == {REPORTS[0], log}
    assert "does not start" in Path("unstarted", log).read_text()
    print("ok    a failed chaos run stops a release, except for an upgrade that this version's changelog explains")


def check_files(binary: str) -> None:
    """Builds a part for each platform, as the workflow does, and merges them into `out`."""
    rejected("the tag is v0.0.1", RELEASE, "--binary", binary, "--tag", "v0.0.1", "out")
    rejected("HOST[/OWNER]", RELEASE, "--binary", binary, "--registry", f"http://{REGISTRY}", "out")
    rejected("given twice", RELEASE, "--binary", binary, "--binary", binary, "out")
    rejected("amd64 or arm64", RELEASE, "--architecture", "mips", "out")
    rejected("has version", RELEASE, "--binary", "/bin/true", "out")

    Path("arm64.s").write_text(".global _start\n_start: ret\n")
    run("aarch64-linux-gnu-as", "-o", "arm64.o", "arm64.s")
    run("aarch64-linux-gnu-ld", "-o", "arm64", "arm64.o")
    Path("out").rename("part-amd64")
    Path("part-amd64/hikyaku-0.0.1.tgz").write_text("left by an earlier release")
    flags = ["--tag", f"v{VERSION}", "--registry", f"{REGISTRY}/Owner"]
    for architecture, file in (("amd64", binary), ("arm64", "arm64")):
        run("env", "DPKG_DEB_COMPRESSOR_TYPE=none", RELEASE, "--binary", file, *flags, f"part-{architecture}")
    path = install_fake(Path("mac/cargo"), FAKE_CARGO)
    run("env", f"PATH={path}", f"CARGO_TARGET_DIR={Path.cwd()}/mac", MACOS, "part-macos")
    assert "--profile dist --locked" in Path("part-macos/hikyaku-macos-arm64").read_text()
    run(MERGE, "out", "part-amd64", "part-arm64", "part-macos", "part-chaos")
    assert filecmp.cmp(f"out/hikyaku-{VERSION}.tgz", f"part-amd64/hikyaku-{VERSION}.tgz", shallow=False)
    assert yaml.safe_load(Path("out/compose.yaml").read_text())["services"]["router"]["image"] == IMAGE
    assert all(Path("part-amd64", link).exists() for link in ("hikyaku", "hikyaku.deb", "hikyaku-image.tar"))
    for architecture in ARCHITECTURES:
        package = f"out/hikyaku_{VERSION}_{architecture}.deb"
        assert run("dpkg-deb", "--field", package, "Architecture").strip() == architecture
        sbom = json.loads(Path(f"out/hikyaku-linux-{architecture}.cdx.json").read_text())
        digest = sbom["metadata"]["component"]["hashes"][0]["content"]
        assert f"{digest}  hikyaku-linux-{architecture}\n" in Path("out/SHA256SUMS").read_text()
        names = {component["name"] for component in sbom["components"]}
        assert names >= {"glibc", "openraft", "rustls"} and not names & {"turmoil", "serde_derive", "cc"}
    print("ok    each architecture has its package and its bill of materials")


def check_profile_guided_builds() -> None:
    """The flags of both builds, and the errors that come before them. Training takes too long to run here."""
    pgo = HELM / "image/pgo"
    path = install_fake(Path("pgo/cargo"), FAKE_CARGO)
    env = ["env", "--unset=RUSTFLAGS", f"PATH={path}", f"CARGO_TARGET_DIR={Path.cwd()}/pgo"]
    assert 'build.rustflags=["-Cprofile-generate"]' in Path(run(*env, pgo, "instrument").strip()).read_text()
    profile = Path("a profile").resolve()
    rejected("does not exist", *env, pgo, "build", profile)
    profile.touch()
    built = Path(run(*env, "RUSTFLAGS=-C static", pgo, "build", profile).strip())
    assert built.read_text().endswith(f" -C\x1fstatic\x1f-Cprofile-use={profile}\n")

    rejected("rustup component add llvm-tools", *env, "LLVM_PROFDATA=absent", RELEASE, "unbuilt")
    install_fake(Path("pgo/old-profdata"), "#!/bin/sh\necho LLVM version 14.0.6\n")
    rejected("is from LLVM 14, but the compiler", *env, "LLVM_PROFDATA=old-profdata", pgo, "all")
    assert "helm/image/pgo all" in (HELM / "image/Containerfile").read_text()
    print("ok    profile-guided builds keep the other flags, and need the compiler's llvm-profdata")


def check_bad_parts() -> None:
    """A rejected merge leaves no folder to publish."""
    rejected("already exists", MERGE, "out", "part-macos")
    rejected("has no SHA256SUMS", MERGE, "merged", "absent")
    rejected("0 versions of the chart", MERGE, "merged", "part-macos")
    shutil.copytree("part-macos", "bad")
    Path("bad/hikyaku-macos-arm64").write_text("altered")
    rejected("do not match their checksums", MERGE, "merged", "part-arm64", "bad")
    for name, reason in (("hikyaku-0.0.1.tgz", "2 versions of the chart"), ("../outside", "plain file name")):
        Path("bad", name).touch()
        Path("bad/SHA256SUMS").write_text(f"{hashlib.sha256().hexdigest()}  {name}\n")
        rejected(reason, MERGE, "merged", "part-arm64", "bad")
    assert not Path("merged").exists()
    print("ok    parts that are altered or of different versions are not merged")


def check_published(folder: str, architectures: tuple[str, ...], binaries: list[str]) -> None:
    """The files, checksums, image index, notes and digests all describe these platforms."""
    expected = {"compose.yaml", "hikyaku.service", f"hikyaku-{VERSION}.tgz", *(f"hikyaku-{name}" for name in binaries)}
    expected.update(REPORTS)
    for name in ("hikyaku-linux-*.cdx.json", "hikyaku-image-*.tar", f"hikyaku_{VERSION}_*.deb"):
        expected |= {name.replace("*", architecture) for architecture in architectures}
    assert set(Path(folder, "SHA256SUMS").read_text().split()[1::2]) == expected
    expected.add("SHA256SUMS")
    command, files = Path("bin/gh.arguments").read_text().split(" --notes-file - ")
    assert command.startswith(f"release create v{VERSION} --repo Owner/fork ") and set(files.split()) == expected
    notes = Path("bin/gh.notes").read_text()
    assert f"Binaries: {', '.join(binaries)}\n" in notes and f"`{IMAGE}` for {', '.join(architectures)}\n" in notes

    inspect = ["skopeo", "inspect", "--raw", "--tls-verify=false", "--authfile=credentials.json"]
    image, chart = f"{REGISTRY}/owner/hikyaku", f"{REGISTRY}/owner/charts/hikyaku"
    contents = {name: run(*inspect, f"docker://{name}:{VERSION}").encode() for name in (image, chart)}
    index = json.loads(contents[image])["manifests"]
    assert tuple(manifest["platform"]["architecture"] for manifest in index) == architectures
    contents |= {name: Path(folder, name).read_bytes() for name in expected}
    digests = {f"{hashlib.sha256(content).hexdigest()}  {name}" for name, content in contents.items()}
    assert set(Path("digests").read_text().splitlines()) == digests


def check_publishing() -> None:
    """Publishing needs the password, TLS or its waiver, and unaltered files."""
    os.environ.update(PATH=install_fake(Path("bin/gh"), FAKE_GH), REGISTRY_USER="user", REGISTRY_PASSWORD="secret")
    flags = ["--plain-http", "--github", "Owner/fork", "--digests", "digests"]
    run(MERGE, "only-amd64", "part-amd64", "part-chaos")
    run(PUBLISH, *flags, "only-amd64")
    check_published("only-amd64", ("amd64",), ["linux-amd64"])
    print("ok    without the other parts, a release has only amd64 and says so")
    Path("bin/gh.arguments").unlink()

    publish = [str(PUBLISH), *flags, "out"]
    rejected("invalid username/password", "env", "REGISTRY_PASSWORD=wrong", *publish)
    rejected("HTTPS", PUBLISH, "out")
    run(*publish)
    check_published("out", ARCHITECTURES, ["linux-amd64", "linux-arm64", "macos-arm64"])
    rejected("already has the release", *publish)
    Path("out/compose.yaml").write_text("altered")
    rejected("do not match their checksums", *publish)
    print("ok    a release is published once, with all of its files")


def check_pulling() -> None:
    """Unpacks each image into root-ARCHITECTURE."""
    arguments = re.findall(r"`helm install (queues oci:.*) --wait`", Path("bin/gh.notes").read_text())[-1].split()
    manifests = run("helm", "template", *arguments, "--plain-http", "--registry-config=credentials.json")
    assert set(re.findall(r" image: (\S+)", manifests)) == {IMAGE}
    for architecture in ARCHITECTURES:
        pulled, root = Path(f"pulled-{architecture}"), Path(f"root-{architecture}")
        flags = ["--src-tls-verify=false", "--authfile=credentials.json"]
        run("skopeo", f"--override-arch={architecture}", "copy", *flags, f"docker://{IMAGE}", f"dir:{pulled}")
        image = json.loads(run("skopeo", "inspect", f"dir:{pulled}"))
        assert image["Architecture"] == architecture
        root.mkdir()
        run("tar", "-C", root, "-xf", pulled / image["Layers"][0].removeprefix("sha256:"))
        assert filecmp.cmp(root / "usr/bin/hikyaku", f"out/hikyaku-linux-{architecture}", shallow=False)
    print("ok    the published chart names the published image, which has both architectures")


def check_default_command() -> None:
    """Runs the pulled image as a container engine would without arguments."""
    config = json.loads(run("skopeo", "inspect", "--config", "dir:pulled-amd64"))["config"]
    Path("root-amd64/dev").mkdir()
    for device in ("/dev/random", "/dev/urandom"):
        Path(f"root-amd64{device}").touch()
        run("mount", "--bind", device, f"root-amd64{device}")
    # The low limit causes another warning, which must not come first.
    container = ["prlimit", "--nofile=4096", "chroot", f"--userspec={config['User']}", "root-amd64"]
    log = Path("image.log")
    with running([*container, *config["Entrypoint"], *config["Cmd"]], log, {"PATH": os.environ["PATH"]}):
        expect("the image starts", lambda: "serving" in log.read_text())
        assert sqs("http://127.0.0.2:9324").create_queue(QueueName="orders")["QueueUrl"].endswith("/orders")
        first = log.read_text().splitlines()[0]
        assert "authentication is disabled" in first and "0.0.0.0:9324 all_addresses=true" in first, first
    print("ok    its first log line says that it serves all addresses without authentication")


def check_with_registry() -> None:
    """The checks that run in the network namespace."""
    run("ip", "link", "set", "lo", "up")
    Path("htpasswd").write_text(HTPASSWD)
    config = {
        "version": "0.1",
        "http": {"addr": REGISTRY},
        "storage": {"filesystem": {"rootdirectory": str(Path.cwd() / "storage")}},
        "auth": {"htpasswd": {"realm": "test", "path": "htpasswd"}},
    }
    Path("registry.yaml").write_text(yaml.safe_dump(config))
    with running(["registry/usr/bin/docker-registry", "serve", "registry.yaml"], Path("registry.log")):
        flags = ["--tls-verify=false", "--authfile=credentials.json", "--username=user", "--password=secret"]
        expect("the registry starts", lambda: bool(run("skopeo", "login", *flags, REGISTRY)))
        check_publishing()
        check_pulling()
    check_default_command()


def main(binary: str) -> None:
    """Packages outside the namespace, where Cargo can download the crates of arm64."""
    with tempfile.TemporaryDirectory() as work:
        os.chdir(work)
        # Installing the package would start a registry on all addresses of this machine.
        download = "apt-get download docker-registry"
        subprocess.run(["sh", "-c", f"{download} || (apt-get update && {download})"], check=True)
        run("dpkg-deb", "--extract", next(Path().glob("*.deb")), "registry")
        check_workflows()
        check_previous_release()
        check_chaos()
        check_failed_chaos()
        check_files(binary)
        check_bad_parts()
        check_profile_guided_builds()
        subprocess.run(["unshare", "--mount", "--net", sys.executable, __file__, "--in-namespace"], check=True)


if __name__ == "__main__":
    if sys.argv[1] == "--in-namespace":
        check_with_registry()
    else:
        main(str(Path(sys.argv[1]).resolve()))
