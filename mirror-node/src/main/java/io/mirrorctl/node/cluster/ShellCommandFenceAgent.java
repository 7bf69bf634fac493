package io.mirrorctl.node.cluster;

import io.mirrorctl.dlm.member.FenceAgent;
import io.mirrorctl.dlm.member.Incarnation;
import java.io.UncheckedIOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Executor;
import java.util.function.IntFunction;

/**
 * A fence agent that runs a shell command. The environment variables {@code MIRRORCTL_NODE} (the
 * name), {@code MIRRORCTL_NODE_NUMBER} and {@code MIRRORCTL_INCARNATION} identify the node to
 * fence. {@code MIRRORCTL_BY} names the node that runs the command. A node can also fence its own
 * earlier incarnation, in which case {@code MIRRORCTL_NODE} equals {@code MIRRORCTL_BY}. The
 * command must exit with status 0 if, and only if, it is certain that the fenced node can no longer
 * write.
 */
final class ShellCommandFenceAgent implements FenceAgent {
  private static final System.Logger LOG = System.getLogger(ShellCommandFenceAgent.class.getName());

  private final String node;
  private final ShellCommandPredicate predicate;
  private final IntFunction<String> names;
  private final Executor io;

  /**
   * Creates the fence agent.
   *
   * @param node the name of this node
   * @param names returns a node's name for its number
   * @param io the executor that runs the command
   */
  ShellCommandFenceAgent(
      String node, String command, Duration timeout, IntFunction<String> names, Executor io) {
    this.node = node;
    this.predicate = new ShellCommandPredicate("fence command", command, timeout, io);
    this.names = names;
    this.io = io;
  }

  @Override
  public CompletionStage<Answer> fence(Incarnation victim) {
    return CompletableFuture.supplyAsync(
        () -> {
          Optional<String> refusal = runFenceCommand(victim);
          if (refusal.isPresent()) {
            LOG.log(Level.WARNING, "{0} is not fenced: {1}", victim, refusal.get());
            return new Answer.NotYet(refusal.get());
          }
          LOG.log(Level.INFO, "{0} is fenced", victim);
          return new Answer.Fenced();
        },
        io);
  }

  private Optional<String> runFenceCommand(Incarnation victim) {
    String name;
    try {
      name = names.apply(victim.node());
    } catch (UncheckedIOException e) {
      return Optional.of("the fence command cannot be run: " + e.getMessage());
    }
    return predicate.run(
        Map.of(
            "MIRRORCTL_NODE",
            name,
            "MIRRORCTL_NODE_NUMBER",
            Integer.toString(victim.node()),
            "MIRRORCTL_INCARNATION",
            Long.toString(victim.number()),
            "MIRRORCTL_BY",
            node));
  }
}
