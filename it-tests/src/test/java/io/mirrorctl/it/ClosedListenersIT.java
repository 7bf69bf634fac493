package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.nbd.TestTls;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.json.JsonMapper;

/** Tests which clients the TCP ports of nodes and disk servers admit. */
@Tag("slow")
class ClosedListenersIT {
  /** Passes a listening TCP socket to the command in its arguments, as systemd would. */
  private static final String ACTIVATE =
      """
      import os, socket, sys
      listener = socket.create_server(("127.0.0.1", 0))
      os.dup2(listener.fileno(), 3)
      os.set_inheritable(3, True)
      os.environ.update(LISTEN_FDS="1", LISTEN_PID=str(os.getpid()))
      os.execvp(sys.argv[1], sys.argv[1:])
      """;

  @TempDir Path directory;

  private static boolean isServed(String uri) {
    return Tool.of("nbdinfo", "--size", uri).runUnchecked().status() == 0;
  }

  @Test
  void anInheritedPortServesOnlyClientsWithACertificate() throws IOException {
    HostPrerequisites.requirePrograms("python3", "nbdinfo");
    Path disk = Files.write(directory.resolve("disk"), new byte[1 << 20]);
    var activated = new ArrayList<>(List.of("python3", "-c", ACTIVATE));
    activated.addAll(Jvm.mirrorctl());

    var plain = new ArrayList<>(activated);
    plain.addAll(List.of("serve-disk", disk.toString()));
    Tool.Output refused = Tool.of(plain).runUnchecked();
    assertThat(refused.status()).isEqualTo(2);
    assertThat(refused.err()).contains("127.0.0.1:", "--insecure nbd");

    Path anonymous = Files.createDirectory(directory.resolve("anonymous"));
    Files.copy(TestTls.directory().resolve("ca-cert.pem"), anonymous.resolve("ca-cert.pem"));
    try (var server =
        DiskServerProcess.startWith(activated, disk, TestTls.serverOptions().toArray())) {
      String export = "://%s/disk".formatted(server.field("nbd"));
      assertThat(isServed("nbd" + export)).isFalse();
      assertThat(isServed("nbds" + export + "?tls-certificates=" + anonymous)).isFalse();
      assertThat(isServed("nbds" + export + "?tls-certificates=" + TestTls.directory())).isTrue();
    }
  }

  @Test
  void aNodeWithTheOptOutServesEveryoneAndShowsIt() throws IOException {
    List<Path> disks = MemberFiles.create(8 << 20, directory.resolve("a"), directory.resolve("b"));
    Path socket = directory.resolve("n1.sock");
    Path config =
        Files.writeString(
            directory.resolve("n1.yaml"),
            "name: n1\nsocket: %s\nnbd: 127.0.0.1:0\ninsecure: [nbd, iscsi]\n".formatted(socket));
    try (NodeProcess node =
        NodeProcess.start(
            directory.resolve("log"),
            "--config=" + config,
            "--assemble=" + MemberFiles.assemble("m", disks))) {
      assertThat(isServed(node.ready().uri("m"))).isTrue();

      assertThat(MemberFiles.mirrorctl("status", "--socket", socket).run().out())
          .contains("insecure: iscsi, nbd");
      String json = MemberFiles.mirrorctl("status", "--json", "--socket", socket).run().out();
      assertThat(JsonMapper.shared().readTree(json).get("insecure").values())
          .map(JsonNode::asString)
          .containsExactly("iscsi", "nbd");
    }
  }
}
