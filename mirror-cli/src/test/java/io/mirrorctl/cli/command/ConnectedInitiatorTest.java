package io.mirrorctl.cli.command;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.iscsi.TestChap;
import io.mirrorctl.node.answer.ExitCode;
import java.io.BufferedReader;
import java.io.Closeable;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.file.Path;
import java.util.concurrent.LinkedBlockingQueue;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Tests what operators see and can do while a real initiator, QEMU's, uses a LUN. */
@Tag("slow")
@Timeout(TestTimeout.SECONDS)
class ConnectedInitiatorTest {
  private static final String DISKS = "iqn.2026-01.com.example:disks";
  private static final String HOST = "iqn.2026-01.com.example:host";

  @TempDir private Path directory;

  @BeforeAll
  static void needsQemu() throws IOException {
    HostPrerequisites.requirePrograms("qemu-io");
    HostPrerequisites.requireQemuWithIscsi();
  }

  /** Starts a program that keeps its session open until it is told to exit. */
  private static Process connect(NodeRig node, String initiator) throws IOException {
    String lun =
        """
        json:{"driver":"raw","file":{"driver":"iscsi","transport":"tcp","portal":"%s",
        "target":"%s","lun":0,"initiator-name":"%s","user":"%s","password-secret":"chap"}}\
        """
            .formatted(node.node().iscsiAddresses().getFirst(), DISKS, initiator, TestChap.USER)
            .replace("\n", "");
    Cli.Run secret = node.run("target", "secret", DISKS, initiator);
    String object =
        "secret,id=chap,data=" + (secret.code() == 0 ? secret.out().strip() : "unknown");
    return new ProcessBuilder("qemu-io", "--object", object, "-f", "raw", lun)
        .redirectErrorStream(true)
        .start();
  }

  /** Makes the program execute a command, and returns the line that reports the result. */
  private static String execute(Process program, BufferedReader output, String command)
      throws IOException {
    program.getOutputStream().write((command + "\n").getBytes(UTF_8));
    program.getOutputStream().flush();
    String line = output.readLine();
    while (line != null && !line.matches(".*(wrote|read|can't|failed|denied|rror).*")) {
      line = output.readLine();
    }
    return String.valueOf(line);
  }

  private static int sessions(NodeRig node) {
    return node.run("target", "list", "--json").json().at("/targets/0/sessions").size();
  }

  @Test
  void aConnectedInitiatorIsListedAndPreventsAStopUntilItIsDenied() throws Exception {
    try (NodeRig node = NodeRig.start(directory)) {
      node.mirror();
      var events = new LinkedBlockingQueue<String>();
      Closeable _ = node.node().listen(event -> events.add(event.event()));
      assertThat(node.run("target", "create", DISKS).code()).isZero();
      assertThat(node.run("target", "map", DISKS, "m").code()).isZero();
      assertThat(node.run("target", "allow", DISKS, HOST).code()).isZero();
      Process program = connect(node, HOST);
      try (BufferedReader output =
          new BufferedReader(new InputStreamReader(program.getInputStream(), UTF_8))) {
        assertThat(execute(program, output, "write -P 7 1M 64k")).contains("wrote 65536/65536");
        assertThat(execute(program, output, "read -P 7 1M 64k")).contains("read 65536/65536");

        assertThat(sessions(node)).isOne();
        assertThat(node.run("status").out()).contains("LUN 0 of " + DISKS + ", 1 session");
        assertThat(node.run("detail", "m", "--json").json().at("/lun/target").asString())
            .isEqualTo(DISKS);
        String metrics = Http.get(node.node().httpAddress().orElseThrow(), "/metrics").body();
        String label = "{target=\"%s\"}".formatted(DISKS);
        assertThat(Http.value(metrics, "mirrorctl_iscsi_written_bytes_total" + label))
            .isEqualTo(65536);
        assertThat(Http.names(metrics)).containsAll(Http.documented("mirrorctl_iscsi_"));

        Cli.Run stop = node.run("stop", "m");
        assertThat(stop.code()).isEqualTo(ExitCode.PROTECTED.code());
        assertThat(stop.err()).contains(HOST, "mirrorctl target unmap " + DISKS + " 0");
        assertThat(node.run("target", "delete", DISKS).code()).isEqualTo(ExitCode.PROTECTED.code());

        assertThat(node.run("target", "deny", DISKS, HOST).err()).isEmpty();
        assertThat(sessions(node)).isZero();
        await().until(() -> events.contains("session-lost"));
        await().until(() -> events.contains("login-refused")); // The initiator retries.
        assertThat(node.run("stop", "m").err()).isEmpty();
      } finally {
        program.destroyForcibly().waitFor();
      }
    }
  }

  @Test
  void aGuestWithABlankInItsNameIsAllowedAndLogsIn() throws Exception {
    String guest = "iqn.2008-11.org.linux-kvm:Win Server";
    String shown = "iqn.2008-11.org.linux-kvm:win_20server";
    try (NodeRig node = NodeRig.start(directory)) {
      node.mirror();
      var events = new LinkedBlockingQueue<String>();
      Closeable _ = node.node().listen(event -> events.add(event.message()));
      assertThat(node.run("target", "create", DISKS).code()).isZero();
      assertThat(node.run("target", "map", DISKS, "m").code()).isZero();
      assertThat(connect(node, guest).waitFor()).isNotZero();
      await().until(() -> events.stream().anyMatch(one -> one.endsWith(DISKS + " " + shown)));

      assertThat(node.run("target", "allow", DISKS, guest).out()).startsWith(shown + " may");
      Process program = connect(node, guest);
      try (BufferedReader output =
          new BufferedReader(new InputStreamReader(program.getInputStream(), UTF_8))) {
        assertThat(execute(program, output, "write -P 7 1M 64k")).contains("wrote 65536/65536");
      } finally {
        program.destroyForcibly().waitFor();
      }
    }
  }
}
