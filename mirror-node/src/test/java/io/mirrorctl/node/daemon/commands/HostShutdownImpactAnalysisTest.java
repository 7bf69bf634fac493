package io.mirrorctl.node.daemon.commands;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.net.MovedHosts;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class HostShutdownImpactAnalysisTest {
  private static final String A = "nbd://h1:10810";
  private static final String B = "nbd://h2:10810";
  private static final List<String> DISKS = List.of(A, B);

  private final HostShutdownImpactAnalysis h1 = new HostShutdownImpactAnalysis("h1"::equals);
  private final HostShutdownImpactAnalysis unknown = new HostShutdownImpactAnalysis(_ -> false);

  @Test
  void aCurrentCopyMustBeOnAnotherHost() {
    assertThat(h1.leavesCopy(DISKS, List.of(B))).isTrue();
    assertThat(h1.leavesCopy(DISKS, List.of(A))).isFalse();
    assertThat(h1.leavesCopy(DISKS, List.of())).isFalse();
  }

  @Test
  void anUnrecognizedHostMayBeAnyOfThem() {
    List<String> onOneHost = List.of(A, "nbd://h1:10811");
    assertThat(unknown.leavesCopy(DISKS, DISKS)).isTrue();
    assertThat(unknown.leavesCopy(DISKS, List.of(B))).isFalse();
    assertThat(unknown.leavesCopy(onOneHost, onOneHost)).isFalse();
  }

  @Test
  void sharedStorageRemains() {
    assertThat(h1.leavesCopy(List.of("/dev/sda", "/dev/sdb"), List.of("/dev/sda"))).isTrue();
  }

  @Test
  void socketsAndLoopbackAddressesAreOnThisHost() {
    List<String> local = List.of("nbd+unix:///?socket=/run/a", "nbd://127.0.0.2", "nbd://[::1]");
    assertThat(HostShutdownImpactAnalysis.OF_THIS_HOST.leavesCopy(local, local)).isFalse();
  }

  @Test
  void theEarlierAddressOfThisHostIsOnThisHost(@TempDir Path directory) throws IOException {
    List<String> local = List.of("nbd://192.0.2.77", "nbd://127.0.0.1");
    Path file = Files.writeString(directory.resolve("moved"), "192.0.2.77=127.0.0.1\n");
    System.setProperty(MovedHosts.PROPERTY, file.toString());
    try {
      assertThat(HostShutdownImpactAnalysis.OF_THIS_HOST.leavesCopy(local, local)).isFalse();
    } finally {
      System.clearProperty(MovedHosts.PROPERTY);
    }
  }

  @Test
  void zooKeeperNeedsAMajorityOnOtherHosts() {
    assertThat(h1.leavesMajority(Map.of("h1:1", false, "h2:1", true, "h3:1", true))).isTrue();
    assertThat(h1.leavesMajority(Map.of("h1:1", true, "h2:1", false, "h3:1", true))).isFalse();
    assertThat(h1.leavesMajority(Map.of("h1:1", true, "h2:1", true))).isFalse();
    assertThat(unknown.leavesMajority(Map.of("h1:1", true, "h2:1", true, "h3:1", true))).isTrue();
  }
}
