package io.mirrorctl.cli.command.base;

import static com.google.common.base.Preconditions.checkArgument;

import com.google.common.base.Suppliers;
import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.KnownServerAddresses;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.File;
import java.io.IOException;
import java.util.Map;
import java.util.Optional;
import java.util.function.Supplier;
import java.util.regex.Pattern;

/**
 * A resolver for disk aliases of the form {@code NODE:EXPORT}, which are short names for the
 * exports of disk servers, and {@code HOST:POOL/FILE} for the files in pools. The resolver queries
 * the local node.
 */
final class DiskAliases {
  private static final Pattern ALIAS = Pattern.compile("[^/:]+:[^/:]+");
  private static final Pattern POOL_FILE = Pattern.compile("[^/:]+:[^/:]+/[^/]+");

  private final Supplier<NodeClient> node;
  private final Supplier<Optional<KnownServerAddresses>> topology;

  DiskAliases(Supplier<NodeClient> node) {
    this.node = node;
    this.topology = Suppliers.memoize(() -> query(node.get()));
  }

  /**
   * Returns whether the text is the short name of a disk. If a file with that name exists, the text
   * is treated as a file name instead.
   */
  static boolean isAlias(String argument) {
    return (ALIAS.matcher(argument).matches() || isPoolFile(argument))
        && !new File(argument).exists();
  }

  private static boolean isPoolFile(String argument) {
    return POOL_FILE.matcher(argument).matches()
        && MemberFileName.tryParse(argument.substring(argument.indexOf('/') + 1)).isPresent();
  }

  private String locate(String file) {
    try {
      return node.get().call(new NodeRequest.Locate(Optional.empty(), file));
    } catch (IOException e) {
      throw new IllegalArgumentException(e.getMessage(), e);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new IllegalArgumentException("interrupted while looking up " + file, e);
    }
  }

  /**
   * Converts a disk's short name to a URL. Any other text is returned unchanged.
   *
   * @throws IllegalArgumentException if the cluster has disk servers, but none matches the short
   *     name
   */
  String resolve(String argument) {
    if (isAlias(argument) && isPoolFile(argument)) {
      return locate(argument);
    }
    Map<String, String> disks =
        isAlias(argument)
            ? topology.get().map(KnownServerAddresses::disks).orElse(Map.of())
            : Map.of();
    checkArgument(
        disks.isEmpty() || disks.containsKey(argument),
        "%s is neither a file nor one of the cluster's disks, which are %s; to export a disk, run mirrorctl setup --disk DISK on its host",
        argument,
        String.join(", ", disks.keySet()));
    return disks.getOrDefault(argument, argument);
  }

  /** Returns the TLS settings with which the local node opens its disks. */
  NbdClientTls tls() {
    return topology
        .get()
        .map(KnownServerAddresses::clientTls)
        .orElse(NbdClientTls.DEFAULT)
        .withHostPolicy();
  }

  private static Optional<KnownServerAddresses> query(NodeClient node) {
    try {
      return Optional.of(node.call(new NodeRequest.Discover()));
    } catch (IOException e) {
      if (e instanceof CommandException refusal && refusal.code() == ExitCode.NO_NODE) {
        return Optional.empty();
      }
      throw new IllegalArgumentException(
          "cannot look up the cluster's disks: " + e.getMessage(), e);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      return Optional.empty();
    }
  }
}
