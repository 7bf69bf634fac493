package io.mirrorctl.ha;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.dlm.member.Heartbeat;
import io.mirrorctl.dlm.simulation.SimulatedZooKeeper;
import io.mirrorctl.dlm.simulation.Simulation;
import io.mirrorctl.node.targets.IscsiTargetMultipathMode;
import io.mirrorctl.node.targets.SimulatedUnit;
import io.mirrorctl.scsi.state.LunMasterAssignment;
import java.time.Duration;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/** Measures, in simulated time, how long a LUN has no master after its master dies. */
@Tag("slow")
class HeadTakeoverTimeTest {
  private static final int RUNS = 10;
  private static final Duration LONG = Duration.ofMinutes(5);

  /** The limit that the manual states. */
  private static final Duration LIMIT = Heartbeat.DEFAULT.sessionTimeout().plusSeconds(2);

  @Test
  void theOtherHeadBecomesMasterWithinASessionTimeoutPlusTwoSeconds() throws Exception {
    IscsiTargetMultipathMode[] modes = IscsiTargetMultipathMode.values();
    for (int seed = 0; seed < RUNS; seed++) {
      IscsiTargetMultipathMode mode = modes[seed % modes.length];
      var simulation = new Simulation(seed);
      var servers = new SimulatedZooKeeper(simulation);
      var array = new SimulatedArray(simulation);
      SimulatedHead first = serve(new SimulatedHead(simulation, servers, array, 1), mode);
      SimulatedHead second = serve(new SimulatedHead(simulation, servers, array, 2), mode);
      simulation.run(Duration.ofMillis(10_000 + simulation.random().nextInt(5_000)));
      assertThat(master(second)).isEqualTo(1);

      first.node.kill();
      Duration killed = simulation.time();
      assertThat(simulation.runUntil(() -> master(second) == 2, LONG)).isTrue();
      assertThat(simulation.time().minus(killed)).as("%s", simulation).isLessThan(LIMIT);
    }
  }

  private static SimulatedHead serve(SimulatedHead head, IscsiTargetMultipathMode mode)
      throws Exception {
    head.fencingMillis = 100;
    head.call(() -> {
      head.open();
      head.serve(mode, new SimDisk("data", 1 << 20, SimulatedUnit.BLOCK));
      return head;
    });
    var _ =
        head.begin(() -> {
          while (!head.isOver()) {
            head.unit.refresh();
            head.env.sleep(Duration.ofMillis(100));
          }
          return head;
        });
    return head;
  }

  private static int master(SimulatedHead head) {
    return head.state.record().roles().master().map(LunMasterAssignment.Master::group).orElse(0);
  }
}
