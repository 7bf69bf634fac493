package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.net.HostAndPort;
import io.mirrorctl.nbd.TestTls;
import java.io.IOException;
import java.net.InetAddress;
import java.net.Socket;
import java.net.SocketException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Connects to the NBD and iSCSI ports of a node from different loopback addresses. */
@Tag("slow")
class AllowListsIT {
  private static final String HOST = "127.0.0.2";
  private static final String INITIATOR = "127.0.0.3";

  @TempDir Path directory;

  private NodeProcess start(String keys) throws IOException {
    Path config =
        Files.writeString(
            directory.resolve("n1.yaml"),
            "name: n1\nsocket: %s/n1.sock\nnbd: 127.0.0.1:0\niscsi: 127.0.0.1:0\n%s"
                .formatted(directory, keys));
    return NodeProcess.startIn(directory, directory.resolve("log"), "--config", config);
  }

  /** Returns the sources to which a server responds, instead of closing the connection. */
  private static List<String> admitted(NodeProcess node, String protocol) throws IOException {
    var server = HostAndPort.fromString(node.ready().fields().get(protocol));
    List<String> admitted = new ArrayList<>();
    for (String source : List.of(HOST, INITIATOR)) {
      try (var socket =
          new Socket(server.getHost(), server.getPort(), InetAddress.ofLiteral(source), 0)) {
        if (responds(socket, protocol)) {
          admitted.add(source);
        }
      }
    }
    return admitted;
  }

  private static boolean responds(Socket socket, String protocol) throws IOException {
    try {
      if (protocol.equals("iscsi")) {
        byte[] emptyLoginRequest = new byte[48];
        emptyLoginRequest[0] = 0x43;
        socket.getOutputStream().write(emptyLoginRequest);
      }
      return socket.getInputStream().read() >= 0;
    } catch (SocketException reset) {
      return false;
    }
  }

  @Test
  void initiatorsWithAListOfTheirOwnCannotUseNbd() throws IOException {
    String tls =
        "tls-ca: %1$s/ca-cert.pem\ntls-cert: %1$s/client-cert.pem\ntls-key: %1$s/client-key.pem\n"
            .formatted(TestTls.directory());
    try (NodeProcess node =
        start(tls + "allow: %s\niscsi-allow: [%s]\n".formatted(HOST, INITIATOR))) {
      assertThat(admitted(node, "nbd")).containsExactly(HOST);
      assertThat(admitted(node, "iscsi")).containsExactly(INITIATOR);
    }
  }

  @Test
  void aSingleListAppliesToBothProtocols() throws IOException {
    try (NodeProcess node = start("insecure: nbd\nallow: " + HOST)) {
      assertThat(admitted(node, "nbd")).containsExactly(HOST);
      assertThat(admitted(node, "iscsi")).containsExactly(HOST);
    }
  }
}
