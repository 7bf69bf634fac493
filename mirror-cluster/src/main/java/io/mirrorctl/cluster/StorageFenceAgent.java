package io.mirrorctl.cluster;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.log.Slf4jLoggerBridge;
import io.mirrorctl.dlm.member.FenceAgent;
import io.mirrorctl.dlm.member.Incarnation;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Executor;
import java.util.concurrent.RejectedExecutionException;

/**
 * A fence agent that first fences a node on the shared disks, and then calls the operator's fence
 * agent.
 *
 * <p>Threading: safe to call from any thread.
 */
final class StorageFenceAgent implements FenceAgent {
  private static final System.Logger LOG = Slf4jLoggerBridge.of(StorageFenceAgent.class);

  private final Collection<DiskServerNodeFencer> fencers;
  private final FenceAgent agent;
  private final Executor io;

  /**
   * Creates the agent.
   *
   * @param fencers the fencers for the arrays that this node is using; the collection is read on
   *     each call and may change concurrently
   * @param agent the agent that is called once all disks have confirmed the fence
   */
  StorageFenceAgent(Collection<DiskServerNodeFencer> fencers, FenceAgent agent, Executor io) {
    this.fencers = fencers;
    this.agent = agent;
    this.io = io;
  }

  @Override
  public CompletionStage<Answer> fence(Incarnation victim) {
    return CompletableFuture.supplyAsync(() -> fenceAtDisks(victim), io)
        .thenCompose(answer ->
            answer instanceof Answer.Fenced
                ? agent.fence(victim)
                : CompletableFuture.completedFuture(answer));
  }

  @Override
  public boolean isNone() {
    return agent.isNone();
  }

  /**
   * Handles the death of a node, regardless of which node reported the death. For each connected
   * disk, this node either fences the dead node or records that the fence is still pending. Returns
   * immediately.
   */
  void onNodeDown(Incarnation victim) {
    try {
      io.execute(() -> {
        if (fenceAtDisks(victim) instanceof Answer.NotYet) {
          LOG.log(
              Level.INFO,
              "fencing of {0} failed on some disks; this node will not use those disks until fencing has succeeded on them",
              victim);
        }
      });
    } catch (RejectedExecutionException | OutOfMemoryError noThread) {
      LOG.log(
          Level.WARNING,
          "no thread is available to fence {0} now; that node will be fenced before its bitmap slots are taken over",
          victim);
    }
  }

  /** Fences all arrays concurrently, so that the delays of a silent server do not add up. */
  private Answer fenceAtDisks(Incarnation victim) {
    List<DiskServerNodeFencer> all = List.copyOf(fencers);
    List<CompletableFuture<Answer>> answers = new ArrayList<>();
    for (DiskServerNodeFencer fencer : all) {
      boolean isLast = answers.size() == all.size() - 1;
      Executor executor = isLast ? Runnable::run : task -> Env.runOrHere(io, task);
      answers.add(CompletableFuture.supplyAsync(() -> fence(fencer, victim), executor));
    }
    Answer answer = new Answer.Fenced();
    for (CompletableFuture<Answer> one : answers) {
      try {
        if (Await.uninterruptibly(one, "fencing " + victim) instanceof Answer.NotYet notYet) {
          answer = notYet;
        }
      } catch (IOException e) {
        answer = new Answer.NotYet(e.getMessage());
      }
    }
    return answer;
  }

  private static Answer fence(DiskServerNodeFencer fencer, Incarnation victim) {
    try {
      fencer.fence(victim);
      return new Answer.Fenced();
    } catch (IOException e) {
      LOG.log(Level.WARNING, "{0} is not fenced yet: {1}", victim, e.getMessage());
      return new Answer.NotYet(e.getMessage());
    }
  }
}
