package io.mirrorctl.node.simulation;

import io.mirrorctl.dlm.simulation.SimulatedNode;
import java.time.Duration;
import java.util.SplittableRandom;

/** Injects overlapping faults, each of which ends by itself. */
final class RandomFaults {
  private final SimulatedVolumes world;
  private final SplittableRandom random;
  private int active;

  RandomFaults(SimulatedVolumes world) {
    this.world = world;
    this.random = world.simulation().random();
  }

  /** Injects a fault at a node, its host or a pool. Any thread of the simulation may call this. */
  void strike(SimulatedNodeProcess node) {
    SimulatedPool pool = world.pools().get(random.nextInt(world.pools().size()));
    SimulatedNode process = node.process();
    switch (random.nextInt(world.isClustered() ? 12 : 6)) {
      case 0 -> kill(node);
      case 1 -> inject("pause " + process, 12, process::pause, process::resume);
      case 2, 3 -> inject("lose " + pool.label(), 50, () -> pool.setReachable(false), pool::heal);
      case 4 -> inject("hang " + pool.label(), 10, pool::hang, pool::heal);
      case 5 -> world.nodes().forEach(this::kill);
      case 6 -> inject("cut " + process, 12, process::cut, process::restore);
      case 7 -> node.session().ifPresent(world.zooKeeper()::expire);
      case 8 -> inject("stop ZooKeeper", 10, world.zooKeeper()::stop, world.zooKeeper()::start);
      case 9 ->
          inject(
              "isolate " + process,
              40,
              () -> world.isolate(node.number()),
              () -> world.reconnect(node.number()));
      default -> cutPower(node);
    }
  }

  private void kill(SimulatedNodeProcess node) {
    inject("kill " + node.process(), 12, node.process()::kill, () -> world.restart(node.number()));
  }

  private void cutPower(SimulatedNodeProcess node) {
    SimulatedPool pool = world.pools().get(node.number() - 1);
    inject(
        "power off " + node.process(),
        50,
        () -> {
          node.process().kill();
          pool.setReachable(false);
        },
        () -> {
          pool.heal();
          world.restart(node.number());
        });
  }

  private void inject(String what, int maxSeconds, Runnable begin, Runnable end) {
    Duration time = Duration.ofMillis(random.nextInt(100, maxSeconds * 1000));
    world.log("%s for %s", what, time);
    active++;
    begin.run();
    world
        .simulation()
        .after(
            time,
            () -> {
              active--;
              end.run();
            });
  }

  void awaitEnd() {
    world.await("the faults have ended", () -> active == 0);
    world.heal();
  }
}
