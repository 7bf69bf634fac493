package io.mirrorctl.cluster.reconcile;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cluster.reconcile.DesiredArray.MissingDisks;
import io.mirrorctl.cluster.reconcile.DesiredArray.Settings;
import io.mirrorctl.cluster.reconcile.DesiredArray.Source;
import io.mirrorctl.cluster.reconcile.ScriptedArrayHost.Instance;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.simulation.Simulation;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;

/** A reconciler with a node's timing, on simulated threads and in virtual time. */
abstract class ReconcilerFixture {
  static final String VOL = "vol";
  static final Settings PLAIN = new Settings(false, false);

  private final Simulation simulation = new Simulation(1);
  private final Env env = simulation.node("n1").threadedEnv();
  final ScriptedArrayHost host = new ScriptedArrayHost(env);
  final ArrayReconciler<Instance> reconciler =
      new ArrayReconciler<>(host, ReconcilerTiming.DEFAULT, env);

  interface Work {
    void run() throws IOException, InterruptedException;
  }

  static DesiredArray array(String name, Source source, int uuid, Settings settings) {
    return new DesiredArray(
        name, source, Optional.of(new UUID(0, uuid)), List.of("disk" + uuid), settings);
  }

  static DesiredArray array(String name, Source source, int uuid) {
    return array(name, source, uuid, PLAIN);
  }

  static DesiredArray configured(MissingDisks missingDisks, boolean readOnly) {
    return array(VOL, Source.CONFIGURATION, 1, new Settings(readOnly, false, missingDisks));
  }

  /** Starts work on a thread of the node, and lets it proceed until it ends or blocks. */
  CompletableFuture<Void> submit(Work work) {
    var done = new CompletableFuture<Void>();
    env.io()
        .execute(() -> {
          try {
            work.run();
            done.complete(null);
          } catch (IOException | InterruptedException e) {
            done.completeExceptionally(e);
          }
        });
    simulation.run(Duration.ofMillis(10));
    return done;
  }

  /** Runs work that must succeed without blocking. */
  void run(Work work) {
    assertThat(submit(work)).isCompleted();
  }

  void pass(int seconds) {
    simulation.run(Duration.ofSeconds(seconds));
  }

  void boot(DesiredArray... arrays) {
    run(() -> {
      List.of(arrays).forEach(reconciler::declare);
      reconciler.begin();
    });
  }

  Instance running(String name) {
    assertState(name, ArrayState.Running.class);
    return reconciler.state(name).running().orElseThrow();
  }

  void losePath(String name) {
    Instance array = running(name);
    run(() -> reconciler.onPathLost(name, array, "cut"));
  }

  void assertState(String name, Class<?> state) {
    assertThat(reconciler.state(name)).as("state of %s", name).isInstanceOf(state);
  }

  void assertOffline(String name, ArrayState.OfflineCause cause) {
    assertState(name, ArrayState.Offline.class);
    assertThat(((ArrayState.Offline<Instance>) reconciler.state(name)).cause()).isEqualTo(cause);
  }
}
