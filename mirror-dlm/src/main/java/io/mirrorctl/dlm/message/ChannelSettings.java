package io.mirrorctl.dlm.message;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.core.env.Api;
import io.mirrorctl.dlm.lock.LockspaceSettings;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.function.Function;

/**
 * The settings with which a node joins a lockspace and its broadcast channel.
 *
 * @param lockspace the lockspace settings, which must be the same on all members
 * @param limit the time limit for a member's answer to a message
 * @param first an action that loads this node's initial state before the first message arrives, for
 *     example the state that later messages will modify. The action runs on the event loop as part
 *     of the join transaction, during which no other node sends messages. The action returns a
 *     stage, and the transaction ends when that stage completes.
 */
@Api
public record ChannelSettings(
    LockspaceSettings lockspace, Duration limit, Function<Transaction, CompletionStage<?>> first) {

  /**
   * The default settings: a lockspace of 64 slots, an answer timeout of 30 s, and no state to load
   * when joining.
   */
  public static final ChannelSettings DEFAULT =
      new ChannelSettings(
          new LockspaceSettings(64, Map.of()),
          Duration.ofSeconds(30),
          _ -> CompletableFuture.completedFuture(null));

  public ChannelSettings {
    checkArgument(
        limit.isPositive(), "the time limit for an answer must be positive, but is %s", limit);
  }

  /** Returns a copy with the given lockspace settings. */
  public ChannelSettings with(LockspaceSettings other) {
    return new ChannelSettings(other, limit, first);
  }

  /** Returns a copy with the given answer timeout. */
  public ChannelSettings withLimit(Duration other) {
    return new ChannelSettings(lockspace, other, first);
  }

  /** Returns a copy with the given action for loading the initial state. */
  public ChannelSettings learning(Function<Transaction, CompletionStage<?>> other) {
    return new ChannelSettings(lockspace, limit, other);
  }
}
