package io.mirrorctl.cli.command.array;

import static io.mirrorctl.node.daemon.ServiceKind.ATTACH_SUPERVISOR;
import static io.mirrorctl.node.daemon.ServiceKind.DISK_SERVER;
import static io.mirrorctl.node.daemon.ServiceKind.NODE;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.core.Manual;
import io.mirrorctl.core.env.BuildIdentity;
import io.mirrorctl.node.daemon.ClusterVersions;
import io.mirrorctl.node.daemon.RunningVersion;
import io.mirrorctl.node.daemon.ServiceKind;
import io.mirrorctl.node.daemon.versions.HostService;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.Test;

class OlderServicesReportTest {
  private static final BuildIdentity EARLIER = new BuildIdentity("0.5.0+20260101000000.gaaaaaaa");
  private static final BuildIdentity LATER = new BuildIdentity("0.5.0+20260202000000.gbbbbbbb");

  private static HostService service(ServiceKind kind, BuildIdentity build, boolean installed) {
    return new HostService(
        kind, kind == NODE ? 10 : 11, 1, Optional.empty(), "", Optional.of(build), installed);
  }

  private static OlderServicesReport report(
      BuildIdentity installed, List<HostService> local, RunningVersion... reported) {
    return OlderServicesReport.of(installed, local, new ClusterVersions("h1", List.of(reported)));
  }

  @Test
  void theManualShowsWhatIsPrinted() {
    Optional<BuildIdentity> old =
        Optional.of(new BuildIdentity("0.6.0+20261230061456.g94472b2d5abc"));
    OlderServicesReport report =
        report(
            new BuildIdentity("0.6.0+20270102152010.g77ac1d6c25f4"),
            List.of(),
            new RunningVersion("h1", "attach-worker", "vol", 7, old.map(BuildIdentity::toString)),
            RunningVersion.of("h2", NODE, old),
            RunningVersion.of("h2", ServiceKind.ZOOKEEPER, old));
    assertThat(report.text().parts())
        .map(part -> ((CommandOutputReport.Line) part).text())
        .containsExactlyElementsOf(
            ("\n" + Manual.block("monitoring.md", "run an older version")).lines().toList());
  }

  @Test
  void aCurrentClusterPrintsNothing() {
    HostService node = service(NODE, LATER, true);
    HostService embedded = service(NODE, new BuildIdentity("0.5.0"), false);
    OlderServicesReport report =
        report(LATER, List.of(node), node.on("h1"), node.on("h2"), embedded.on("h3"));
    assertThat(report.older()).isEmpty();
    assertThat(report.text().parts()).isEmpty();
  }

  @Test
  void aServiceThatBothTheCommandAndTheNodeSeeIsListedOnce() {
    HostService disk = service(DISK_SERVER, EARLIER, false);
    assertThat(report(LATER, List.of(disk), disk.on("h0"), disk.on("h1")).older())
        .containsExactly(disk.on("h1"), disk.on("h0"));
  }

  @Test
  void aUserWhoCannotInspectProcessesGetsTheViewOfTheNode() {
    RunningVersion disk = service(DISK_SERVER, EARLIER, false).on("h1");
    assertThat(report(LATER, List.of(), disk).older()).containsExactly(disk);
  }

  @Test
  void thisHostIsBehindIfAnotherRunsALaterBuildThanTheInstalledOne() {
    HostService node = service(NODE, EARLIER, true);
    OlderServicesReport report =
        report(EARLIER, List.of(node), service(NODE, LATER, true).on("h2"));
    assertThat(report.older()).containsExactly(node.on("h1"));
    assertThat(report.isInstalledNewest()).isFalse();
  }

  @Test
  void aReplacedBuildIsOlderEvenIfItHasTheSameIdentity() {
    for (String text : List.of("0.5.0", LATER + ".dirty")) {
      var build = new BuildIdentity(text);
      HostService replaced = service(DISK_SERVER, build, false);
      assertThat(report(build, List.of(replaced, service(NODE, build, true))).older())
          .containsExactly(replaced.on("h1"));
    }
  }

  @Test
  void aLaterBuildIsNotOlderAfterADowngrade() {
    assertThat(report(EARLIER, List.of(service(NODE, LATER, false))).older()).isEmpty();
  }

  @Test
  void upgradeIsNotAdvisedForASupervisorThatItLeavesAlone() {
    OlderServicesReport report =
        report(
            LATER,
            List.of(service(ATTACH_SUPERVISOR, EARLIER, false)),
            service(NODE, EARLIER, true).on("h2"));
    assertThat(report.older()).hasSize(2);
    assertThat(report.hostsToUpgrade()).containsExactly("h2");
  }
}
