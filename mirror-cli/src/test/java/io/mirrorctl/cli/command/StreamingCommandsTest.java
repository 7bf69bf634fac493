package io.mirrorctl.cli.command;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.node.daemon.NodeEvent;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.IOException;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.net.StandardProtocolFamily;
import java.net.UnixDomainSocketAddress;
import java.nio.channels.ServerSocketChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.stream.Stream;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.json.JsonMapper;

/** Tests the commands that keep printing until the node exits or their output is no longer read. */
class StreamingCommandsTest {
  @TempDir Path directory;
  private NodeRig rig;

  @BeforeEach
  void start() throws IOException, InterruptedException {
    rig = NodeRig.start(directory);
  }

  @AfterEach
  void stop() throws IOException {
    rig.close();
  }

  private void succeed(Object... arguments) {
    Cli.Run run = rig.run(arguments);
    assertThat(run.code()).as(run.err()).isZero();
  }

  @Test
  void monitorPrintsEventsAsTheyHappen() throws Exception {
    List<Path> disks = rig.mirror();
    List<NodeEvent> received = new CopyOnWriteArrayList<>();
    NodeClient.Progress<NodeEvent> listener = received::add;
    Thread monitor =
        Thread.ofVirtual()
            .start(() -> {
              try {
                new NodeClient(rig.socket())
                    .call(new NodeRequest.Monitor(), NodeEvent.class, listener);
              } catch (IOException | InterruptedException e) {
                // The node has stopped.
              }
            });
    Awaitility.await()
        .until(() -> {
          succeed("sync", "m", "--max", "max");
          succeed("fail", "m", disks.get(1));
          succeed("re-add", "m", disks.get(1));
          return names(received).contains("member-failed");
        });
    succeed("wait", "m", "--for", "in-sync");
    succeed("stop", "m");

    Awaitility.await().until(() -> names(received).contains("array-stopped"));
    assertThat(names(received)).contains("member-failed", "recovery-started", "member-in-sync");
    NodeEvent failed =
        received.stream().filter(e -> e.event().equals("member-failed")).findFirst().orElseThrow();
    assertThat(failed.disk()).contains(disks.get(1).toString());
    assertThat(failed.toJson())
        .contains("\"array\":\"m\"", "\"event\":\"member-failed\"")
        .doesNotContain("action");
    rig.close();
    monitor.join();
  }

  @Test
  void monitorRunsACommandOnceForEachEventRegardlessOfItsResult() throws Exception {
    List<Path> disks = rig.mirror();
    Path received = directory.resolve("heard");
    Path script = directory.resolve("script");
    Files.writeString(
        script,
        """
        cat >> "$1.stdin"
        shift
        echo "$*|$MIRRORCTL_TIME|$MIRRORCTL_EVENT|$MIRRORCTL_ARRAY|$MIRRORCTL_DISK|$MIRRORCTL_ACTION\
        |$MIRRORCTL_MESSAGE|$MIRRORCTL_SOCKET" >> %s
        exit 7
        """
            .formatted(received));
    var monitor =
        CompletableFuture.supplyAsync(
            () -> rig.run("monitor", "--json", "--exec", "sh %s %s".formatted(script, received)));
    Awaitility.await()
        .until(() -> {
          succeed("fail", "m", disks.get(1));
          succeed("re-add", "m", disks.get(1));
          succeed("wait", "m");
          return Files.exists(received) && Files.readString(received).contains("|member-failed|");
        });
    succeed("check", "m");
    succeed("stop", "m");
    Awaitility.await().until(() -> Files.readString(received).contains("array-stopped"));
    rig.close();
    Cli.Run ended = monitor.get();
    assertThat(ended.code()).isEqualTo(3);
    assertThat(ended.err()).contains("the node at " + rig.socket() + " has stopped");

    List<JsonNode> events = ended.out().lines().map(JsonMapper.shared()::readTree).toList();
    assertThat(events).extracting(event -> event.get("event").asString()).contains("array-stopped");
    assertThat(Files.readAllLines(received))
        .containsExactlyElementsOf(events.stream().map(this::expectedScriptLine).toList())
        .anySatisfy(line ->
            assertThat(line)
                .contains("|member-failed|m|" + disks.get(1) + "||failed: failed by the operator"));
    assertThat(Files.readAllLines(Path.of(received + ".stdin")))
        .isEqualTo(ended.out().lines().toList());
    assertThat(ended.err().lines().filter(line -> line.contains("exited with status 7 for ")))
        .hasSameSizeAs(events);
  }

  private String expectedScriptLine(JsonNode event) {
    String disk = event.path("disk").asString("");
    String words = "%s %s %s".formatted(text(event, "event"), text(event, "array"), disk);
    return String.join(
        "|",
        words,
        text(event, "time"),
        text(event, "event"),
        text(event, "array"),
        disk,
        event.path("action").asString(""),
        text(event, "message"),
        rig.socket().toString());
  }

  private static String text(JsonNode event, String key) {
    return event.get(key).asString();
  }

  @Test
  void statusIsWatchedUntilTheNodeExits() throws Exception {
    List<Path> disks = rig.mirror();
    var out = new StringWriter();
    var err = new StringWriter();
    var watch =
        CompletableFuture.supplyAsync(() ->
            Mirrorctl.commandLineFor("status")
                .setOut(new PrintWriter(out))
                .setErr(new PrintWriter(err))
                .execute("status", "--watch", "--socket", rig.socket().toString()));
    Awaitility.await().until(() -> out.toString().lines().count() >= 2);
    assertThat(out.toString().lines()).allSatisfy(line -> assertThat(line).contains("[2/2] [UU]"));

    succeed("fail", "m", disks.get(1));
    Awaitility.await().until(() -> out.toString().contains("[2/1] [U_]"));

    rig.close();
    assertThat(watch.get()).isEqualTo(3);
    assertThat(err.toString()).contains("no node answers at").hasLineCount(1);
  }

  @Test
  void aNodeThatExitsWhileItIsWatchedIsReportedAsDown() throws Exception {
    Path socket = directory.resolve("ending.sock");
    CompletableFuture<Cli.Run> watch;
    try (var ending = ServerSocketChannel.open(StandardProtocolFamily.UNIX)) {
      ending.bind(UnixDomainSocketAddress.of(socket));
      watch = CompletableFuture.supplyAsync(() -> Cli.run("status", "--watch", "--socket", socket));
      ending.accept().close();
    }

    assertThat(watch.get().code()).isEqualTo(3);
    assertThat(watch.get().err()).contains("no node answers at").hasLineCount(1);
  }

  @Test
  void aStreamingCommandExitsWhenItsOutputIsNoLongerRead() throws Exception {
    List<Path> disks = rig.mirror();
    List<CompletableFuture<Cli.Run>> endless =
        Stream.of(List.of("status", "--watch"), List.of("monitor"))
            .map(command ->
                CompletableFuture.supplyAsync(() ->
                    Cli.runUnread(
                        Stream.concat(command.stream(), Stream.of("--socket", rig.socket()))
                            .toArray())))
            .toList();

    Awaitility.await()
        .until(() -> {
          succeed("fail", "m", disks.get(1));
          succeed("re-add", "m", disks.get(1));
          succeed("wait", "m");
          return endless.stream().allMatch(CompletableFuture::isDone);
        });
    for (CompletableFuture<Cli.Run> command : endless) {
      assertThat(command.get().code()).isEqualTo(1);
      assertThat(command.get().err()).contains("standard output cannot be written");
    }
  }

  private static List<String> names(List<NodeEvent> events) {
    return events.stream().map(NodeEvent::event).toList();
  }
}
