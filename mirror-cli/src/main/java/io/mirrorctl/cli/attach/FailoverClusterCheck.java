package io.mirrorctl.cli.attach;

import io.mirrorctl.attach.XfsUuidCheck;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.FailoverClient;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Optional;
import java.util.UUID;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * Checks that an array and its cluster are fit for failover.
 *
 * @param socket the control socket of the local node, or empty if the user has listed the nodes
 */
record FailoverClusterCheck(
    String array, AttachNodeList nodes, Optional<Path> socket, Console console, Env env) {
  private static final Pattern UUID_TEXT = Pattern.compile("UUID ([0-9a-f]{8}(:[0-9a-f]{8}){3})");

  private static final int XFS_MAGIC = 0x58465342;
  private static final int LARGEST_SECTOR = 4096;

  /** Runs the checks, and returns the UUID of the array. */
  UUID run() throws IOException, InterruptedException {
    if (socket.isEmpty()) {
      checkReleases();
      return exportedUuid();
    }
    var node = new NodeClient(socket.get());
    ArrayDetail detail = node.call(new NodeRequest.Detail(array));
    if (!detail.bitmap().kind().equals("clustered")) {
      throw new CommandException(
          ExitCode.FAILED,
          "%s is not clustered, so no other host could take it over; use --at-boot instead, or see mirrorctl help bitmap"
              .formatted(array));
    }
    checkReleases();
    return MdUuid.parse(detail.uuid());
  }

  /**
   * Returns the user's mount options and those that the array's file system needs. XFS refuses a
   * second mount with the same UUID, so a former holder could not take the array back while a
   * program still used its discarded mount.
   */
  String mountOptions(String requested) throws IOException {
    return holdsXfs() ? XfsUuidCheck.disabledIn(requested) : requested;
  }

  private boolean holdsXfs() throws IOException {
    var failure = new IOException("no node serves " + array);
    for (NbdUri uri : nodes.nodes()) {
      try (NbdDevice export = NbdDevice.connect(uri, config().withReadOnly(true), env)) {
        ByteBuffer start = ByteBuffer.allocate(LARGEST_SECTOR);
        export.read(0, start);
        return start.getInt(0) == XFS_MAGIC;
      } catch (IOException e) {
        failure = e;
      }
    }
    throw failure;
  }

  private void checkReleases() throws IOException {
    for (NbdUri uri : nodes.nodes()) {
      boolean supported;
      try (var client = new FailoverClient(uri, config(), env)) {
        supported = client.isSupported();
      } catch (IOException e) {
        console.note("%s: cannot check the node at %s: %s", array, uri.address(), e.getMessage());
        continue;
      }
      if (!supported) {
        throw new CommandException(
            ExitCode.FAILED,
            "%s: the node at %s does not support failover, because it runs an earlier release or is not in a cluster; upgrade and restart it"
                .formatted(array, uri.address()));
      }
    }
  }

  private UUID exportedUuid() throws IOException {
    var failure = new IOException("no node reports the UUID of " + array);
    for (NbdUri uri : nodes.nodes()) {
      try {
        Matcher found = UUID_TEXT.matcher(description(uri));
        if (found.find()) {
          return MdUuid.parse(found.group(1));
        }
      } catch (IOException e) {
        failure = e;
      }
    }
    throw failure;
  }

  private String description(NbdUri uri) throws IOException {
    try (NbdDevice export = NbdDevice.connect(uri, config().withReadOnly(true), env)) {
      return export.description();
    }
  }

  private NbdClientConfig config() {
    return NbdClientConfig.DEFAULT
        .withTls(nodes.tls().withHostPolicy())
        .withRetryLimit(Duration.ZERO);
  }
}
