package io.mirrorctl.node.cluster;

import static java.util.stream.Collectors.joining;

import io.mirrorctl.dlm.member.Arbiter;
import io.mirrorctl.dlm.member.Incarnation;
import java.io.UncheckedIOException;
import java.lang.System.Logger.Level;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Executor;
import java.util.function.IntFunction;

/**
 * An arbiter that runs a shell command. The environment variable {@code MIRRORCTL_BY} contains this
 * node's name. Exit status 0 means that this node wins the arbitration, and any other outcome means
 * that this node loses.
 *
 * <p>When other nodes die or become unreachable, the command decides whether this node keeps
 * running. In that case, {@code MIRRORCTL_QUESTION} is set to "stay". Three more variables then
 * describe the state of the cluster. {@code MIRRORCTL_DEAD} lists the nodes that died. {@code
 * MIRRORCTL_ACCUSED} lists the nodes that another node has reported as unreachable. {@code
 * MIRRORCTL_NODES} lists the remaining nodes. The node names in each list are separated by spaces.
 * {@code MIRRORCTL_EPOCH} is the same on all nodes that are asked about the same incident. When
 * this node has lost an arbitration and wants to rejoin, {@code MIRRORCTL_QUESTION} is set to
 * "return".
 */
final class ShellCommandArbiter implements Arbiter {
  private static final System.Logger LOG = System.getLogger(ShellCommandArbiter.class.getName());

  private final String node;
  private final ShellCommandPredicate predicate;
  private final IntFunction<String> names;
  private final Executor io;

  /**
   * Creates the arbiter.
   *
   * @param node the name of this node
   * @param names returns a node's name for its number
   * @param io the executor that runs the command
   */
  ShellCommandArbiter(String node, String command, IntFunction<String> names, Executor io) {
    this.node = node;
    this.predicate =
        new ShellCommandPredicate("arbiter", command, ShellCommandPredicate.DEFAULT_TIMEOUT, io);
    this.names = names;
    this.io = io;
  }

  @Override
  public CompletionStage<Boolean> decide(Question incident) {
    return CompletableFuture.supplyAsync(
        () -> {
          Optional<String> refusal = refusal(incident);
          refusal.ifPresentOrElse(
              why -> LOG.log(Level.WARNING, "node {0} did not win the arbitration: {1}", node, why),
              () -> LOG.log(Level.INFO, "the arbiter chose node {0} to keep running", node));
          return refusal.isEmpty();
        },
        io);
  }

  private Optional<String> refusal(Question incident) {
    try {
      return predicate.run(
          Map.of(
              "MIRRORCTL_BY", node,
              "MIRRORCTL_QUESTION", "stay",
              "MIRRORCTL_DEAD", joinNames(incident.dead()),
              "MIRRORCTL_ACCUSED", joinNames(incident.accused()),
              "MIRRORCTL_NODES", joinNames(incident.survivors()),
              "MIRRORCTL_EPOCH", Long.toString(incident.epoch())));
    } catch (UncheckedIOException e) {
      return Optional.of("the arbiter cannot be run: " + e.getMessage());
    }
  }

  private String joinNames(Set<Incarnation> nodes) {
    return nodes.stream()
        .sorted()
        .map(incarnation -> names.apply(incarnation.node()))
        .collect(joining(" "));
  }

  /**
   * Returns the reason why this node is not yet allowed to rejoin after losing an arbitration.
   * Returns empty if the arbiter allows the rejoin. This method blocks.
   */
  Optional<String> rejoinRefusal() {
    return predicate.run(Map.of("MIRRORCTL_BY", node, "MIRRORCTL_QUESTION", "return"));
  }
}
