package io.mirrorctl.cli.command.watch;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.node.daemon.EventKind;
import io.mirrorctl.node.daemon.NodeEvent;
import io.mirrorctl.node.daemon.Severity;
import java.util.Optional;
import org.junit.jupiter.api.Test;

/** Tests the alerts for failures of members that are in a pool. */
class PoolAlertTest {
  private final SimulatedMonitors cluster = new SimulatedMonitors(1);

  private void failMember(int volume) {
    String disk = "/pool/v" + volume;
    cluster.pools.put(disk, "h2:sdb");
    cluster.run(3);
    var event =
        new NodeEvent(
            "now",
            "v" + volume,
            EventKind.MEMBER_FAILED.toString(),
            Optional.of(disk),
            Optional.empty(),
            Optional.empty(),
            "refused");
    cluster.hosts.forEach(host -> host.raise(event));
  }

  @Test
  void aLostPoolCausesOneAlertAlthoughItsMembersFailAtDifferentTimes() {
    failMember(0);
    cluster.run(3);
    cluster.begin("pool-degraded", "h2:sdb", Severity.WARNING);
    for (int volume = 1; volume < 50; volume++) {
      failMember(volume);
    }
    cluster.run(120);

    cluster.assertMails("alert-warning");
    assertThat(cluster.mails.getFirst().message()).isEqualTo("[pool-degraded] h2:sdb");
  }

  @Test
  void theBriefFailureOfOneMemberIsStillReported() {
    failMember(0);
    cluster.run(120);

    assertThat(cluster.mails.getFirst().array()).isEqualTo("v0");
  }

  @Test
  void aFailureThatContinuesAsThatOfItsPoolHasNotEnded() {
    failMember(0);
    cluster.begin("disk-unresponsive", "h2:sdb", Severity.WARNING);
    cluster.begin("disk-unresponsive", "h2:sdb2", Severity.WARNING);
    cluster.run(20);
    cluster.end("disk-unresponsive", "h2:sdb");
    cluster.end("disk-unresponsive", "h2:sdb2");
    cluster.begin("pool-degraded", "h2:sdb", Severity.WARNING);
    cluster.run(120);

    assertThat(cluster.mails.getFirst().message())
        .isEqualTo("[pool-degraded] h2:sdb Already ended: [disk-unresponsive] h2:sdb2");
  }
}
