package io.mirrorctl.dlm.simulation;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StorePeers;
import java.time.Duration;
import java.util.SplittableRandom;
import java.util.function.BooleanSupplier;

/** Sessions with simulated servers, for contract tests that other stores must also pass. */
public final class MemoryPeers {
  private static final Duration TIMEOUT = TestTimeout.AFTER;

  private final Simulation simulation = new Simulation(seed());
  private final SimulatedZooKeeper servers = new SimulatedZooKeeper(simulation).waitFullTimeout();

  private static long seed() {
    return Long.getLong("seed", new SplittableRandom().nextLong());
  }

  /** Returns a description for the log, including the seed. */
  @Override
  public String toString() {
    return simulation.toString();
  }

  /** See {@link StorePeers}. */
  public boolean until(BooleanSupplier condition) {
    return simulation.runUntil(condition, TIMEOUT);
  }

  /** See {@link StorePeers}. */
  public StorePeers.Peer peer() {
    SimulatedNode node = simulation.node("peer");
    SimulatedStoreClient store = servers.connect(node, Duration.ofSeconds(10));
    return new StorePeers.Peer() {
      @Override
      public Store store() {
        return store;
      }

      @Override
      public Loop loop() {
        return node.loop();
      }

      @Override
      public Env env() {
        return node.env();
      }

      @Override
      public void cut() {
        node.cut();
      }

      @Override
      public void restore() {
        node.restore();
      }

      @Override
      public void loseNextAnswer(boolean done) {
        store.dropResponse(
            1,
            done
                ? SimulatedStoreClient.CommitOutcome.DONE
                : SimulatedStoreClient.CommitOutcome.NOT_DONE);
      }

      @Override
      public void expire() {
        servers.expire(store.sessionId());
      }
    };
  }
}
