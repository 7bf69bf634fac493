package io.mirrorctl.node.daemon.health;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.node.daemon.ArrayPlacement.State;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.RunningVersion;
import java.io.IOException;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Pins the reports that nodes and disk servers exchange, and what a node concludes from them. */
class HealthFormatsTest {
  private static List<ProblemCode> check(String... reports) throws IOException {
    List<DiskSpaceAndCertExpiryCheck.Source> sources = new ArrayList<>();
    for (String report : reports) {
      sources.add(
          new DiskSpaceAndCertExpiryCheck.Source(
              "vol", "disk", "its server", HostResourceStatus.decode(report.replace('\'', '"'))));
    }
    List<ProblemCode> codes = new ArrayList<>();
    DiskSpaceAndCertExpiryCheck.findProblems(
        sources, Instant.EPOCH, finding -> codes.add(finding.key().code()));
    return codes;
  }

  @Test
  void sparseMembersCompeteOnlyWithinOneFileSystem() throws IOException {
    String member = "{'member':{'fileSystem':7,'unallocatedBytes':60,'freeBytes':100},'later':1}";
    assertThat(check(member, member.replace('7', '8'), "")).isEmpty();
    assertThat(check(member, member)).containsOnly(ProblemCode.MEMBER_SPACE_LOW);
  }

  @Test
  void theStateDirectoryAndCertificatesWarnBeforehand() throws IOException {
    assertThat(
            check(
                "{'state':{'path':'/v','freeBytes':67108864},'certificate':{'file':'/c','notAfterMillis':2592000000}}"))
        .isEmpty();
    assertThat(
            check(
                "{'state':{'path':'/v','freeBytes':67108863},'certificate':{'file':'/c','notAfterMillis':2591999999}}"))
        .containsExactly(ProblemCode.STATE_SPACE_LOW, ProblemCode.CERTIFICATE_EXPIRING);
  }

  private static ClusterHealthExchange.NodeReport report(String node, String shared, String code) {
    return ClusterHealthExchange.NodeReport.decode(
            Bytes.utf8(
                """
                {"shared":["%s"],"later":1,"problems":[{"code":"%s","severity":"warning","array":"vol","subject":"vol",
                 "nodes":["%s"],"since":"2026-01-01T00:00:00Z","message":"m","advice":"a","command":null,"later":1}]}
                """
                    .formatted(shared, code, node)))
        .orElseThrow();
  }

  private static List<String> reporters(String shared, String code) {
    return ProblemMerger.merge(
            report("n1", shared, code), List.of(report("n2", shared, code)), true)
        .stream()
        .map(problem -> String.join("+", problem.nodes()))
        .toList();
  }

  @Test
  void aProblemIsListedOnceUnlessTheArraysMerelyShareAName() {
    assertThat(reporters("vol", "code-of-a-later-release")).containsExactly("n1+n2");
    assertThat(reporters("vol", "array-degraded")).containsExactly("n1+n2");
    assertThat(reporters("other", "array-degraded")).containsExactly("n1", "n2");
  }

  @Test
  void theReportOfAnEarlierReleaseListsNoConfiguredArrays() {
    assertThat(report("n2", "vol", "array-waiting").configured()).isEmpty();
  }

  @Test
  void anObservationOfAnEarlierReleaseIsNotDirty() {
    String text =
        """
        {"shared":[],"problems":[],"arrays":[
          {"uuid":"00000000-0000-0000-0000-000000000001","node":"n2","sync":null,"failures":{}}]}
        """;
    var report = ClusterHealthExchange.NodeReport.decode(Bytes.utf8(text)).orElseThrow();
    assertThat(report.arrays()).singleElement().matches(array -> !array.dirty());
  }

  @Test
  void theServicesInAReportMayBeAbsentOrOfALaterRelease() {
    assertThat(report("n2", "vol", "array-waiting").services()).isEmpty();
    String text =
        """
        {"shared":[],"problems":[],"services":[
          {"host":"n2","kind":"later","name":"","pid":7,"build":"0.6.0","more":1},
          {"host":"n2","kind":"disk-server","name":"sdb","pid":8,"build":null}]}
        """;
    var report = ClusterHealthExchange.NodeReport.decode(Bytes.utf8(text)).orElseThrow();
    assertThat(report.services())
        .containsExactly(
            new RunningVersion("n2", "later", "", 7, Optional.of("0.6.0")),
            new RunningVersion("n2", "disk-server", "sdb", 8, Optional.empty()));
    assertThat(ClusterHealthExchange.NodeReport.decode(report.encode())).contains(report);
  }

  @Test
  void aNodeWithoutAReportIsNotAssumedToHaveStoppedAnArray() {
    assertThat(state(Map.of(), Optional.empty())).isEqualTo(State.UNKNOWN);
    assertThat(state(Map.of("vol", new UUID(0, 1)), Optional.empty())).isEqualTo(State.RUNNING);
    assertThat(state(Map.of("vol", new UUID(0, 2)), Optional.empty()))
        .isEqualTo(State.NAME_CONFLICT);
    assertThat(state(Map.of(), Optional.of(report("n2", "other", "array-waiting"))))
        .isEqualTo(State.WAITING);
  }

  @Test
  void aFirstAttemptInProgressIsNotAFailure() {
    var starting =
        new ClusterHealthExchange.NodeReport(
            List.of(),
            List.of(),
            List.of("vol"),
            report("n2", "other", "array-waiting").problems());
    assertThat(state(Map.of(), ClusterHealthExchange.NodeReport.decode(starting.encode())))
        .isEqualTo(State.STARTING);
  }

  private static State state(
      Map<String, UUID> running, Optional<ClusterHealthExchange.NodeReport> report) {
    return ArrayPlacementFinder.classify("n2", "vol", Optional.of(new UUID(0, 1)), running, report)
        .state();
  }

  @ParameterizedTest
  @ValueSource(strings = {"", "null", "{}", "{\"shared\":[],\"problems\":[{}]}"})
  void anUnreadableEntryIsIgnored(String text) {
    assertThat(ClusterHealthExchange.NodeReport.decode(Bytes.utf8(text))).isEmpty();
  }
}
