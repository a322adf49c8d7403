"""What users see on a terminal: completion in real shells, progress, `varve top` and the manual page."""
import json
import subprocess
import termios

from command_cluster import cluster, environment, following, on_terminal, varve
from varve_harness import once_per_file, wait_for

ODD_GROUP = "odd $(touch pwned) 'a:b'"


@once_per_file
def create_names():
    varve("topic", "create", "orders", "refunds")
    varve("produce", "orders", "x")
    varve("consume", "orders", "-e", "-g", ODD_GROUP)
    varve("queue", "create", "thumbnails")
    (cluster().directory / "input.txt").touch()


def check_shell(command, setup):
    """Types each line with its Tab, and has the shell print the words that the line then holds."""
    create_names()
    server = cluster().servers
    cases = {"cons\t": "consume", "topic desc\tord\t": "topic|describe|orders",
             "consume orders --dec\tms\t": "consume|orders|--decode|msgpack",
             "consume orders ref\t--from=earl\t": "consume|orders|refunds|--from=earliest",
             "group lag od\t": f"group|lag|{ODD_GROUP}", "queue peek th\t": "queue|peek|thumbnails",
             "produce orders --file inp\t": "produce|orders|--file|input.txt",
             f"-s {server} consume ord\t": f"-s|{server}|consume|orders"}
    with on_terminal(*command) as shell:
        shell.type(setup + "; echo RE''ADY\n")
        shell.expect("READY")
        for typed, words in cases.items():
            shell.type(f"varve {typed}\x01printf '%s|' \n")  # Ctrl-A goes to the start of the line
            shell.expect(f"varve|{words}|")
    assert not (cluster().directory / "pwned").exists()


def test_bash():
    check_shell(["bash", "--norc"], "source <(varve completion bash)")


def test_zsh():
    functions = cluster().directory / "zfunc"
    functions.mkdir()
    (functions / "_varve").write_text(varve("completion", "zsh").out)
    check_shell(["zsh", "-f"], f"bindkey -e; fpath=({functions} ${{(M)fpath:#*/Completion/(Base|Unix|Zsh)}} "
                "${(M)fpath:#*/Completion}); autoload compinit; compinit -D -u")


def test_fish():
    # Without this directory, fish would parse all manual pages in the background.
    (cluster().directory / ".local/share/fish/generated_completions").mkdir(parents=True)
    check_shell(["fish", "--private"], "set fish_autosuggestion_enabled 0; varve completion fish | source")


def test_completion_uses_the_typed_server_and_fails_silently():
    create_names()
    assert varve("__complete", "words", "consume", "or").out == "words\norders\t\n"
    refused = varve("__complete", "words", "consume", "-s", cluster().brokers[1].peer, "--timeout=100ms", "or")
    assert (refused.out, refused.err) == ("words\n", "")
    assert varve("__complete", "words", "topic", "create", "").out == "words\n"


def test_the_manual_page_is_valid_roff():
    page = subprocess.run(["groff", "-man", "-ww", "-Tascii", "-P-cbou"], input=varve("man").stdout,
                          capture_output=True, env=environment(), check=True)
    assert page.stderr == b""
    for wanted in ("varve consume TOPIC...", "--decode {auto,json,msgpack,hex}", r"-f '%p %o %k=%v\n'"):
        assert wanted in page.stdout.decode(), wanted


def test_progress_is_shown_and_erased():
    varve("topic", "create", "slow")
    with (on_terminal("varve", "produce", "slow", stdin=subprocess.PIPE) as producer,
          on_terminal("varve", "consume", "slow", "-n", "4", stdout=subprocess.DEVNULL) as consumer):
        producer.process.stdin.write(b"one\ntwo\n")
        producer.process.stdin.flush()
        producer.expect("delivered 2 records, 6 B, ")
        consumer.expect("consumed 2 records, 6 B (50%), ")
        producer.process.stdin.write(b"three\nfour\n")
        producer.process.stdin.close()
        assert "\r\x1b[Kdelivered 4 records, 15 B, to slow" in producer.finish()
        assert "\r\x1b[Kconsumed 4 records, 15 B, from slow" in consumer.finish()


def test_top_reports_rates_lag_and_depth():
    create_names()
    with following("top", "-o", "jsonl", "--interval", "100ms") as top:
        top.expect("\n")
        varve("produce", "orders", "a", "b", "c")
        varve("queue", "send", "thumbnails", "job")

        def rows(section):
            return [row for line in top.text().split("\n")[:-1] for row in json.loads(line)[section]]

        wait_for(lambda: any(row["name"] == "orders" and row["records_per_second"] for row in rows("topics")), "a rate")
        wait_for(lambda: rows("groups")[-1]["lag_records"] == 3 and rows("queues")[-1]["ready"] == 1, "lag and depth")
    table = varve("top", "-n", "1", "--view", "groups", "--interval", "100ms").out
    assert "1 of 1 brokers up" in table and ODD_GROUP in table and "TOPIC" not in table, table


def test_top_fits_the_screen_and_restores_the_terminal():
    varve("topic", "create", *[f"many{i}" for i in range(10)])
    with on_terminal("varve", "top", rows=12) as top:
        top.expect("BROKER")
        top.type("2s")
        top.expect("sort (name)")
        top.expect("\x1b[12H\x1b[Kand ")
        top.type("q")
        assert top.finish().endswith("\x1b[?1049l")
        assert termios.tcgetattr(top.fd)[3] & termios.ECHO
