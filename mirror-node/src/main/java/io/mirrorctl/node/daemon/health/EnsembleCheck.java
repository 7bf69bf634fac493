package io.mirrorctl.node.daemon.health;

import static java.nio.charset.StandardCharsets.US_ASCII;

import com.google.common.base.Splitter;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.node.daemon.ProblemCode;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/**
 * Finds ZooKeeper servers that are down. The client uses one server at a time, so it would not
 * notice that the ensemble has lost its redundancy.
 *
 * <p>Threading: one thread at a time. {@link #find} blocks.
 */
final class EnsembleCheck {
  private static final int TIMEOUT_MILLIS = 2_000;

  /** Servers log each connection, so one that is up is probed only this often. */
  private static final long HEALTHY_INTERVAL_MILLIS = 60_000;

  private final boolean tls;
  private final Env env;
  private final Map<String, Long> lastUpMillis = new LinkedHashMap<>();

  EnsembleCheck(ZooKeeperOptions options, Env env) {
    this.tls = options.tls().isPresent();
    this.env = env;
    Splitter.on(',')
        .split(options.connectString())
        .forEach(server -> lastUpMillis.put(server, env.millis()));
  }

  List<Finding> find() {
    List<Finding> found = new ArrayList<>();
    for (Map.Entry<String, Long> server : lastUpMillis.entrySet()) {
      if (lastUpMillis.size() > 1 && env.millis() - server.getValue() >= HEALTHY_INTERVAL_MILLIS) {
        try {
          connect(server.getKey());
          server.setValue(env.millis());
        } catch (IOException e) {
          // A reboot cannot be distinguished from a failure, so both get the grace period.
          found.add(
              new Finding(
                      ProblemCode.ZOOKEEPER_SERVER_DOWN,
                      "",
                      server.getKey(),
                      "The ZooKeeper server %s does not accept connections"
                          .formatted(server.getKey()))
                  .planned(true));
        }
      }
    }
    return found;
  }

  private void connect(String server) throws IOException {
    int colon = server.lastIndexOf(':');
    try (var socket = new Socket()) {
      socket.connect(
          new InetSocketAddress(
              server.substring(0, colon), Integer.parseInt(server.substring(colon + 1))),
          TIMEOUT_MILLIS);
      if (!tls) {
        // Without a command, the server would log a stack trace.
        socket.setSoTimeout(TIMEOUT_MILLIS);
        socket.getOutputStream().write("srvr".getBytes(US_ASCII));
        var _ = socket.getInputStream().readNBytes(4096);
      }
    }
  }
}
