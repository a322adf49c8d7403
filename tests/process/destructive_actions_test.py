"""Every command, gRPC method and console action that deletes or shortens something has a preview.

They are taken from the program, the protos and the console's source, so a new one fails until it is classified here.
"""
import re
from typing import Any

from varve_harness import SOURCE, Cluster, program, run
from varve_harness.rpc import METHODS


def names(text: str) -> set[str]:
    return {name.strip() for name in text.split(",")}


# --- Commands

READING_COMMAND = re.compile(r"(.* )?(list|describe|show|verify|check|whoami)")
# These only read or add, or move data without losing any. A consumer settles only what it has printed.
HARMLESS_COMMANDS = names("""
    acl allow, backup now, backup adopt, broker can-stop, broker maintenance, broker decommission, broker replace,
    cluster prepare, cluster events, cluster rebalance, cluster finalize-upgrade, completion, consume,
    definitions export, demo, doctor, exchange create, exchange bind, exchange bindings, group lag, group dead-letters,
    group redrive, key get, key history,
    man, mirror create, mirror pause, partition move, partition transfer, partition pin,
    partition release, perf produce, perf consume, perf transactions, perf commits, perf rebalance, perf fsync, produce,
    profile set, profile use, queue create, queue consumers, queue send, queue receive, queue peek, queue restore,
    tls init, tls add-broker, tls add-user, top, topic create, topic compact, topic restore,
    user add-password, vhost create""")
# The arguments for the cluster that `furnish` fills, and what the dry run says. Each refuses a script without --yes.
ASKING_COMMANDS = {
    "topic alter": ("t --set retention.ms=1s", "3 of 3 records"),
    "topic defaults": ("--set retention.ms=1s", "3 of 3 records"),
    "cluster settings": ("--set kafka.offsets_retention=1h", "deletes the Kafka groups"),
    "topic add-partitions": ("keyed --partitions 2", "3 of 3 records"),
    "topic trim": ("t --before 2", "2 of 3 records"),
    "topic delete": ("t", "3 of 3 records"),
    "group delete": ("readers", "1 committed offset"),
    "group delete-offsets": ("readers --topic t", "2 unread records"),
    "group reset": ("readers --topic t --to end", "2 unread records"),
    "queue purge": ("jobs", "3 messages"),
    "queue delete": ("jobs", "3 messages"),
    "exchange delete": ("events", "1 binding"),
    "vhost delete": ("shop", "1 queue"),
    "policy set": ("short jobs --priority 9 --max-length 1 --overflow drop-head", "drops 2 of 3 messages"),
    "policy delete": ("long", "drops 2 of 3 messages"),
    "user delete": ("ann", "1 ACL"),
    "acl delete": ("ann --all-resources", "would be deleted"),
}
# These name their loss in their arguments, so they ask only on a terminal. The first text is from the dry run, and
# the second precedes the question. It is None where that cluster has nothing to lose, so that no question may come.
NAMED_LOSS_COMMANDS = {
    "acl delete ann --topic t --read": ("would be deleted", "1 ACL would be deleted"),
    "acl deny ann --topic t --read": ("would be created", "1 ACL would take these rights away"),
    "broker confirm-clock --count-as-age": ("no broker reports a deletion", None),
    "exchange unbind events --queue jobs --routing-key k --argument n=7 --argument a=b": ("would be unbound",) * 2,
    "mirror alter old --exclude copied --keep-topics": ("copied would become writable without 0 records",) * 2,
    "mirror alter old --exclude other --keep-topics --dry-run": ("no topic would become writable", None),
    "mirror delete old --keep-topics": ("copied would become writable without 0 records",) * 2,
    "mirror promote old --force --offset-gap 0": ("copied would become writable without 0 records",) * 2,
    "mirror resume old --accept-loss": ("no loss is known", None),
    "partition recover t --accept-loss": ("no such partition", None),
    "txn abort till": ("would be aborted", "its records in 1 partition"),
    "user alter ann --no-super-user": ("would keep only the rights",) * 2,
    "user alter ann --super-user": ("nothing was changed", None),
    "user create eve --no-password --super-user --dry-run": ("nothing was changed", None),
    "user set-password bob": ("2 passwords would stop working", "2 of 2 passwords"),
    "user remove-password bob --old": ("would remain", "1 of 2 passwords"),
}
# These ask too. They need a store or a file, so the tests of their areas run them.
OTHER_ASKING_COMMANDS = names("backup drop-branch, backup drop-generation, definitions import")
# These lose no records, messages, offsets or rights, and have --dry-run all the same.
DRY_RUN_COMMANDS = names("""
    client close, group settings, profile delete, queue move, queue redrive, quota set, quota delete, vhost alter""")

# --- gRPC methods

READING_METHOD = re.compile("Get|List|Describe|Fetch|Read|Verify|Check|Preview")
HARMLESS_METHODS = names("""
    Produce, ProduceStream, Append, AppendIfKeysUnchanged, InitProducer, EndTransaction, Subscribe, ConsumeGroup,
    Heartbeat, LeaveGroup, CommitOffsets, Send, Receive, Settle, Consume, Peek, WhoAmI, CreateTopic,
    CompactTopic, TransferLeader, SetBrokerDuty, Rebalance, PinPartitions, CreateQueue, CreateVirtualHost,
    CreateExchange, CreateBinding, CreateUser, CreateRestorePoint, RestoreTopic, RestoreQueue, CreateMirror,
    PauseMirror, ProduceOnce""")
# The method that shows what each of the others loses, or the field of its own request that makes it a dry run.
METHOD_PREVIEWS = {
    **dict.fromkeys(["AlterTopic", "AlterTopicDefaults", "AddPartitions", "DeleteTopic", "DeleteRecords"],
                    "PreviewTopicChange"),
    **dict.fromkeys(["SetPolicy", "DeletePolicy"], "PreviewPolicies"),
    **dict.fromkeys(["DeleteQueue", "PurgeQueue", "Redrive"], "DescribeQueue"),
    **dict.fromkeys(["AlterMirror", "PromoteMirror", "ResumeMirror", "DeleteMirror"], "DescribeMirror"),
    **dict.fromkeys(["AlterUser", "DeleteUser"], "ListUsers"),
    **dict.fromkeys(["CreateAcls", "DeleteAcls"], "ListAcls"),  # An ACL can deny.
    "DeleteGroupOffsets": "dry_run",
    "ResetOffsets": "dry_run", "AlterGroupConfig": "validate_only", "DeleteGroup": "DescribeGroup",
    "AbortTransaction": "DescribeTransaction", "MovePartition": "DescribePartitions", "ConfirmClock": "DescribeBroker",
    "DeleteVirtualHost": "ListVirtualHosts", "DeleteExchange": "ListExchanges", "DeleteBinding": "ListBindings",
    "AlterQuota": "ListQuotas", "AlterPermission": "ListPermissions", "AlterLimit": "ListLimits",
    "AlterClusterSettings": "validate_only", "CloseConnection": "ListConnections"}

# --- The console: for each view, its destructive methods and the code with which it shows their loss

CONSOLE_PREVIEWS = {
    "access": {"AlterUser": "ListUsers", "DeleteUser": "ListUsers", "CreateAcls": "ListAcls", "DeleteAcls": "ListAcls"},
    "bindings": {"DeleteBinding": "ListBindings"},
    "clients": {"CloseConnection": "listConnections"},
    "exchanges": {"DeleteExchange": "ListExchanges"},
    "groups": {"DeleteGroup": "DescribeGroup", "DeleteGroupOffsets": "DescribeGroup"},
    "login": {"AlterUser": "WhoAmI"},
    "policies": {"SetPolicy": "PolicyAction", "DeletePolicy": "PolicyAction"},
    "queue": {"DeleteQueue": "DescribeQueue", "PurgeQueue": "DescribeQueue", "Redrive": "DescribeQueue"},
    "reset": {"ResetOffsets": "dryRun"},
    "settings": {"AlterClusterSettings": "validateOnly"},
    "topic": {"AddPartitions": "useLosses", "AlterTopic": "replicationFactor", "DeleteTopic": "recordCount"},
    "topic_setting": {"AlterTopic": "useLosses"},
    "transactions": {"AbortTransaction": "DescribeTransaction"},
    "trim": {"DeleteRecords": "usePreview"},
    "virtual_hosts": {"DeleteVirtualHost": "ListVirtualHosts"}}


def test_every_command_is_classified_and_the_destructive_ones_have_a_preview() -> None:
    page = run([SOURCE / "scripts/command-reference", program("VARVE")])
    sections = dict(section.split("\n", 1) for section in re.split(r"(?m)^##+ varve ", page)[1:])
    commands = {name: text for name, text in sections.items() if "Usage:" in text}
    named = {" ".join(each.split()[:2]) for each in NAMED_LOSS_COMMANDS}
    asking = ASKING_COMMANDS.keys() | OTHER_ASKING_COMMANDS | named
    previewed = asking | DRY_RUN_COMMANDS
    changing = {name for name in commands if not READING_COMMAND.fullmatch(name)}
    assert changing == HARMLESS_COMMANDS | previewed
    assert not [name for name in previewed if "| `--dry-run`" not in commands[name]]
    assert {name for name, text in commands.items() if "--yes`" in text} == asking


def test_every_method_is_classified_and_the_destructive_ones_have_a_preview() -> None:
    assert {name for name in METHODS if not READING_METHOD.match(name)} == HARMLESS_METHODS | METHOD_PREVIEWS.keys()
    for name, preview in METHOD_PREVIEWS.items():
        assert preview in METHODS[name].input_type.fields_by_name or (
            preview in METHODS and READING_METHOD.match(preview)), name


def test_every_destructive_action_of_the_console_has_a_preview() -> None:
    found = {}
    for file in (SOURCE / "console/src").rglob("*.ts*"):
        source = file.read_text()
        methods = set(re.findall(r"\wService/([\w$]*)", source))
        assert methods <= METHODS.keys(), f"{file} names a method in a way that cannot be classified"
        if destructive := methods & METHOD_PREVIEWS.keys():
            found[file.stem] = destructive
            for method, preview in CONSOLE_PREVIEWS.get(file.stem, {}).items():
                assert preview in source, f"{file} has no preview of {method}"
    assert found == {view: set(previews) for view, previews in CONSOLE_PREVIEWS.items()}


def furnish(cluster: Cluster, source: Cluster) -> None:
    for topic, policy in (("t", "delete"), ("keyed", "compact")):
        cluster.create_topic(topic, settings={"cleanup.policy": policy})
        cluster.api.produce(topic, ["v"] * 3, key=b"k")
    cluster.api.call("CommitOffsets", group="readers", offsets=[{"topic": "t", "offset": 1}])
    for command in ("policy set long jobs --priority 5 --max-length 100",
                    "policy set hidden jobs --max-length 1 --overflow drop-head", "queue create jobs",
                    "queue send jobs a b c", "exchange create events",
                    "exchange bind events --queue jobs --routing-key k --argument a=b --argument n=7",
                    "vhost create shop", "queue create orders --vhost shop", "topic create pending",
                    "user create ann --no-password --super-user", "acl allow ann --topic t --read"):
        cluster.varve(*command.split())
    for verb in ("create", "add-password"):
        cluster.varve("user", verb, "bob", "--password-stdin", stdin=f"the password to {verb}\n")
    producer = cluster.api.init_producer("till", transaction_timeout_ms=900_000)
    cluster.api.produce("pending", ["v"], producer=producer, transactional_id="till")
    source.create_topic("copied")
    cluster.varve("mirror", "create", "old", "--from", source.bootstrap, "--topics", "copied", "--wait")


def contents(cluster: Cluster) -> list[Any]:
    call = cluster.api.call
    return [[(topic.name, topic.partition_count, topic.settings) for topic in call("ListTopics").topics],
            cluster.api.read("t"), call("FetchOffsets", group="readers"), cluster.varve("queue", "peek", "jobs"),
            *(call(method) for method in ("ListPolicies", "ListUsers", "ListAcls", "ListBindings", "ListTransactions")),
            call("DescribeMirror", name="old").topics, call("GetClusterSettings"),
            [each.name for each in [*call("ListExchanges").exchanges, *call("ListVirtualHosts").virtual_hosts]]]


def test_the_commands_show_their_loss_and_change_nothing_without_a_yes(make_cluster: Any) -> None:
    cluster = make_cluster(login=True)
    furnish(cluster, make_cluster(1))
    before = contents(cluster)
    for command, (arguments, shown) in ASKING_COMMANDS.items():
        words = f"{command} {arguments}".split()
        dry = cluster.cli.attempt(*words, "--dry-run")
        assert dry.returncode == 0 and shown in dry.stdout + dry.stderr, dry
        refused = cluster.cli.attempt(*words)
        assert refused.returncode == 2 and shown in refused.stderr and "--yes" in refused.stderr, refused
    for command, (shown, asked) in NAMED_LOSS_COMMANDS.items():
        dry = cluster.cli.attempt(*command.split(), "--dry-run")
        assert dry.returncode == 0 and shown in dry.stdout + dry.stderr, dry
        code, said = cluster.on_terminal(*command.split(), answer="no")
        assert (code, "Type yes" in said) == ((1, True) if asked else (0, False)) and (asked or "") in said, said
    for command, code in (("exchange unbind events --queue jobs --routing-key k", 3), ("mirror delete old", 1),
                          ("mirror promote old --topics (", 2), ("txn abort nobody", 3),
                          ("mirror alter old --topics other", 1)):
        cluster.varve(*command.split(), "--dry-run", code=code)
    assert cluster.cli.json("mirror", "promote", "old", "--exclude", "cop.*", "--dry-run")["topics"] == []
    assert contents(cluster) == before


def test_a_named_loss_needs_a_yes_only_on_a_terminal(make_cluster: Any) -> None:
    cluster = make_cluster(login=True)
    for topic in "abc":
        cluster.varve("acl", "allow", "ann", "--topic", topic, "--read")
    revoke = ("acl", "delete", "ann", "--read", "--topic")
    cluster.varve(*revoke, "a")
    assert cluster.on_terminal(*revoke, "b", answer="yes")[0] == 0
    assert cluster.on_terminal(*revoke, "c", "--yes", answer="no")[0] == 0
    assert not cluster.api.call("ListAcls").acls
    code, said = cluster.on_terminal(*revoke, "a", answer="yes")
    assert code == 3 and "Type yes" not in said, said
