package io.mirrorctl.cli.attach;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdExportInfoQuery;
import io.mirrorctl.nbd.client.SharingClient;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.function.Consumer;

/**
 * The implementation of {@code detach --host}, which revokes the shared attachment of a host
 * through any node.
 *
 * @param notes receives the reason for a wait
 */
public record HostRevoker(String array, AttachNodeList nodes, Consumer<String> notes, Env env) {
  private static final Duration RETRY_INTERVAL = Duration.ofMillis(200);

  /**
   * Returns when the host can no longer write.
   *
   * @throws CommandException if that has not been confirmed within the limit
   */
  public void revoke(String host, Duration limit) throws IOException, InterruptedException {
    long deadline = env.millis() + limit.toMillis();
    List<NbdUri> order = new ArrayList<>(nodes.nodes());
    for (boolean first = true; true; first = false) {
      String obstacle = "a node or disk may still hold one of its writes";
      try {
        if (isComplete(host, askAnyNode(order, host))) {
          return;
        }
      } catch (CommandException e) {
        throw e;
      } catch (IOException e) {
        obstacle = String.valueOf(e.getMessage());
        // If no node serves the array, a mistake is more likely than an election in ZooKeeper.
        if (order.isEmpty() || (first && order.stream().noneMatch(this::serves))) {
          throw notFenced(host, obstacle);
        }
      }
      if (env.millis() >= deadline) {
        throw notFenced(host, obstacle + "; check mirrorctl status, and repeat this command");
      }
      if (first) {
        notes.accept("waiting for the revocation of %s: %s".formatted(host, obstacle));
      }
      env.sleep(RETRY_INTERVAL);
    }
  }

  /**
   * Returns the reply of the first node that answers, and moves that node to the front of the list.
   * A node that cannot revoke hosts at all is removed from the list.
   */
  private SharingClient.Revoked askAnyNode(List<NbdUri> order, String host) throws IOException {
    List<IOException> failures = new ArrayList<>();
    for (NbdUri node : List.copyOf(order)) {
      try {
        SharingClient.Revoked reply = SharingClient.revoke(node, config(), host, env);
        Collections.rotate(order, -order.indexOf(node));
        return reply;
      } catch (IOException e) {
        IoFailure kind = DeviceException.kindOf(e);
        if (kind == IoFailure.NOT_SUPPORTED || kind == IoFailure.INVALID) {
          order.remove(node);
          failures.addFirst(e);
        } else {
          failures.addLast(e);
        }
      }
    }
    throw failures.getFirst();
  }

  private boolean isComplete(String host, SharingClient.Revoked reply) throws CommandException {
    return switch (reply.outcome()) {
      case COMPLETE -> true;
      case PENDING -> false;
      case UNKNOWN_HOST ->
          throw new CommandException(
              ExitCode.FAILED,
              "%s: no host named %s has attached it with --shared, so nothing was revoked; %s"
                  .formatted(
                      array,
                      host,
                      reply.hosts().isEmpty()
                          ? "no host shares it now"
                          : "it is shared by " + String.join(", ", reply.hosts())));
      case EXCLUSIVE ->
          throw notFenced(
              host,
              "its attachment is exclusive, and only a shared one can be revoked; run mirrorctl detach %s on that host, or power it off"
                  .formatted(array));
    };
  }

  private boolean serves(NbdUri node) {
    try {
      long _ = NbdExportInfoQuery.sizeBytes(node, config(), env);
      return true;
    } catch (IOException e) {
      return false;
    }
  }

  private CommandException notFenced(String host, String reason) {
    return new CommandException(
        ExitCode.FAILED, "%s: %s may still be able to write: %s".formatted(array, host, reason));
  }

  private NbdClientConfig config() {
    return NbdClientConfig.DEFAULT
        .withTls(nodes.tls().withHostPolicy())
        .withRetryLimit(Duration.ZERO);
  }
}
