package io.mirrorctl.cli.command;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import com.google.common.base.Splitter;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.nbd.server.NbdServerConfig;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.daemon.EventKind;
import io.mirrorctl.node.daemon.HttpAddress;
import io.mirrorctl.node.daemon.NodeEvent;
import io.mirrorctl.node.daemon.process.DiskServer;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CopyOnWriteArrayList;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests that deleted members are reported, and that following the advice saves their data. */
@Tag("slow")
class MembersAtRiskTest {
  @TempDir Path directory;

  @Test
  void theAdviceSavesAnArrayWhoseLocalAndServedFilesWereAllDeleted() throws Exception {
    byte[] data = new byte[4096];
    Arrays.fill(data, (byte) 42);
    List<NodeEvent> events = new CopyOnWriteArrayList<>();
    try (NodeRig rig = NodeRig.start(directory);
        var _ = rig.node().listen(events::add)) {
      List<Path> files = rig.members(BitmapKind.INTERNAL, "a", "b");
      Path spare = rig.file("spare", NodeRig.DISK_BYTES);
      Path socket = directory.resolve("b.sock");
      try (DiskServer server = serve(files.get(1), socket)) {
        succeed(rig, "assemble", "m", files.get(0), "nbd+unix:///b?socket=" + socket);
        succeed(rig, "add", "m", spare);
        succeed(rig, "status", "--test");
        for (Path file : List.of(files.get(0), files.get(1), spare)) {
          Files.delete(file);
        }
        rig.node().device("m").write(0, ByteBuffer.wrap(data));

        await().atMost(TestTimeout.AFTER).until(() -> alerts(events).size() == 3);
        assertReported(rig, alerts(events));
        assertThat(
                Http.value(
                    Http.get(server.httpAddress().orElseThrow(), "/metrics").body(),
                    "mirrorctl_served_disk_at_risk{disk=\"%s\"}".formatted(files.get(1))))
            .isOne();

        followAdvice(rig, alerts(events), "mirrorctl remove", "unused");
        followAdvice(rig, alerts(events), files.get(0) + " was deleted", "c");
        followAdvice(rig, alerts(events), "on its disk server", "d");
        succeed(rig, "status", "--test");
        succeed(rig, "stop", "m");
      }
      succeed(rig, "assemble", "m", directory.resolve("c"), directory.resolve("d"));
      ByteBuffer read = ByteBuffer.allocate(data.length);
      rig.node().device("m").read(0, read);
      assertThat(read.array()).isEqualTo(data);
    }
  }

  private static void assertReported(NodeRig rig, List<String> alerts) throws Exception {
    Cli.Run status = rig.run("status", "--test");
    assertThat(status.code()).isOne();
    assertThat(status.out().replaceAll("\n +(.*)\n +\\[member-at-risk].*", " $1"))
        .contains("[UU]")
        .contains(alerts);
    assertThat(rig.run("status", "--json").json().findValue("risks").size()).isEqualTo(3);
    assertThat(rig.run("detail", "m").out()).contains(alerts);
    String metrics = Http.get(rig.node().httpAddress().orElseThrow(), "/metrics").body();
    assertThat(Http.value(metrics, "mirrorctl_array_members_at_risk{array=\"m\"}")).isEqualTo(3);
  }

  private static List<String> alerts(List<NodeEvent> events) {
    return events.stream()
        .filter(EventKind.MEMBER_AT_RISK::matches)
        .map(NodeEvent::message)
        .toList();
  }

  /** Runs the command of the alert that contains the text, with a new file in place of NEW. */
  private static void followAdvice(NodeRig rig, List<String> alerts, String text, String newName)
      throws IOException {
    String alert = alerts.stream().filter(one -> one.contains(text)).findFirst().orElseThrow();
    String command =
        alert
            .substring(alert.lastIndexOf("mirrorctl "))
            .replace("'", "")
            .replace("NEW", rig.file(newName, NodeRig.DISK_BYTES).toString());
    succeed(rig, Splitter.on(' ').splitToStream(command).skip(1).toArray());
  }

  private static void succeed(NodeRig rig, Object... arguments) {
    Cli.Run run = rig.run(arguments);
    assertThat(run.code()).as("%s%s", run.out(), run.err()).isZero();
  }

  private DiskServer serve(Path file, Path socket) throws IOException {
    return DiskServer.start(
        new DiskServer.Config(
            file,
            "b",
            directory.resolve("b.fences"),
            false,
            false,
            NbdServerConfig.on(new Endpoint.Unix(socket)),
            Optional.of(HttpAddress.parse(":0"))),
        Env.system());
  }
}
