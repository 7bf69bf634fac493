package io.mirrorctl.cli.command.array;

import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.KnownServerAddresses;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.File;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;

/**
 * Recognizes the arguments that name a pool or a volume. Paths, URLs and the short names of
 * exported disks keep their meaning. Without a node that supports volumes, there are no pools.
 */
record PoolArguments(NodeClient node, PoolOverview overview) {
  /** Asks the node for its pools and volumes. */
  static PoolArguments query(NodeClient node) throws IOException, InterruptedException {
    return new PoolArguments(node, ask(node, new NodeRequest.Pools()).orElse(PoolOverview.NONE));
  }

  /**
   * Like {@link #query(NodeClient)}, but has the node look for new pools if an argument is unknown.
   * A node learns of another host's pool only a moment after that host has started.
   */
  static PoolArguments query(NodeClient node, List<String> arguments)
      throws IOException, InterruptedException {
    PoolArguments known = query(node);
    return arguments.stream().noneMatch(known::isUnknown)
        ? known
        : new PoolArguments(node, ask(node, new NodeRequest.CurrentPools()).orElse(known.overview));
  }

  private boolean isUnknown(String argument) {
    return mayBePool(argument) && matching(overview, argument).isEmpty();
  }

  private static Optional<PoolOverview> ask(NodeClient node, NodeRequest<PoolOverview> request)
      throws IOException, InterruptedException {
    try {
      return Optional.of(node.call(request));
    } catch (CommandException e) {
      if (e.code() != ExitCode.NO_NODE) {
        throw e;
      }
      return Optional.empty();
    }
  }

  /** Returns whether an argument could be a pool, without asking the node. */
  static boolean mayBePool(String argument) {
    return !argument.isEmpty() && !argument.contains("/") && !new File(argument).exists();
  }

  /** Returns the full name of the pool that an argument denotes, if it denotes one. */
  Optional<String> pool(String argument) throws IOException, InterruptedException {
    List<String> pools = mayBePool(argument) ? matching(overview, argument) : List.of();
    if (pools.isEmpty()) {
      return Optional.empty();
    }
    if (pools.size() > 1) {
      throw new CommandException(
          ExitCode.USAGE,
          "several hosts have a pool %s; specify one of %s"
              .formatted(argument, String.join(", ", pools)));
    }
    KnownServerAddresses servers = node.call(new NodeRequest.Discover());
    return servers.disks().containsKey(argument) ? Optional.empty() : Optional.of(pools.getFirst());
  }

  /** Refuses a name of the form {@code HOST:NAME} that is neither a pool nor a disk. */
  void checkKnown(String argument) throws IOException, InterruptedException {
    if (overview.pools().isEmpty() || !argument.contains(":") || !isUnknown(argument)) {
      return;
    }
    Set<String> known = new TreeSet<>(node.call(new NodeRequest.Discover()).disks().keySet());
    if (!known.contains(argument)) {
      overview.pools().forEach(pool -> known.add(pool.name()));
      throw new CommandException(
          ExitCode.USAGE,
          "%s is neither a file nor one of the pools and exported disks, which are %s"
              .formatted(argument, String.join(", ", known)));
    }
  }

  /** Returns the full names of the pools that are named {@code HOST:POOL} or {@code POOL}. */
  static List<String> matching(PoolOverview overview, String name) {
    return overview.pools().stream()
        .map(PoolOverview.Pool::name)
        .filter(full -> full.equals(name) || full.endsWith(":" + name))
        .toList();
  }

  boolean isVolume(String array) {
    return overview.volume(array).isPresent();
  }
}
