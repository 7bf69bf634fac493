package io.mirrorctl.node.daemon.disks;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.env.HostName;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.WantedArray;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import org.junit.jupiter.api.Test;

class AutoAssemblyDecisionTest {
  private static final UUID ONE = new UUID(1, 1);
  private static final UUID TWO = new UUID(2, 2);
  private static final AutoAssemblyDecision.ScanningNode ALONE =
      new AutoAssemblyDecision.ScanningNode(Optional.empty(), "here");
  private static final AutoAssemblyDecision.ScanningNode IN_LAB =
      new AutoAssemblyDecision.ScanningNode(Optional.of("lab"), "here");

  private static MemberDiskScanner.FoundMember member(String disk, UUID set, String name) {
    return member(disk, set, name, BitmapKind.INTERNAL, "");
  }

  private static MemberDiskScanner.FoundMember member(
      String disk, UUID set, String name, BitmapKind kind, String cluster) {
    Superblock superblock = Superblock.builder().setUuid(set).setName(name).build();
    return new MemberDiskScanner.FoundMember(disk, superblock, kind, cluster, ImmutableList.of());
  }

  private static List<AutoAssemblyDecision> found(
      AutoAssemblyDecision.ScanningNode scanningNode,
      Map<String, UUID> running,
      MemberDiskScanner.FoundMember... members) {
    return AutoAssemblyDecision.forDiscoveredArrays(
        new MemberDiskScanner.Result(
            members.length, ImmutableList.copyOf(members), ImmutableList.of()),
        running,
        scanningNode);
  }

  private static NodeRequest.Assemble request(AutoAssemblyDecision decision) {
    assertThat(decision.verdict()).isInstanceOf(AutoAssemblyDecision.Verdict.Start.class);
    return ((AutoAssemblyDecision.Verdict.Start) decision.verdict()).request();
  }

  private static String foreignReason(AutoAssemblyDecision decision) {
    assertThat(decision.verdict()).isInstanceOf(AutoAssemblyDecision.Verdict.Foreign.class);
    return ((AutoAssemblyDecision.Verdict.Foreign) decision.verdict()).reason();
  }

  @Test
  void disksWithTheSameUuidFormOneArrayNamedByTheirSuperblocks() {
    List<AutoAssemblyDecision> decisions =
        found(
            ALONE,
            Map.of(),
            member("/a", ONE, "here:vol"),
            member("/b", TWO, "here:plain"),
            member("/c", ONE, "here:vol"));

    assertThat(decisions).hasSize(2);
    assertThat(request(decisions.get(0)))
        .isEqualTo(NodeRequest.Assemble.of("vol", List.of("/a", "/c")));
    assertThat(request(decisions.get(1)).array()).isEqualTo("plain");
  }

  @Test
  void aRunningArrayIsRecognizedByItsUuidUnderAnyName() {
    List<AutoAssemblyDecision> decisions =
        found(ALONE, Map.of("mine", ONE), member("/a", ONE, "here:vol"));

    assertThat(decisions)
        .containsExactly(
            new AutoAssemblyDecision(
                "mine", Optional.of(ONE), new AutoAssemblyDecision.Verdict.Running()));
  }

  private static String missingReason(AutoAssemblyDecision decision) {
    assertThat(decision.verdict()).isInstanceOf(AutoAssemblyDecision.Verdict.Missing.class);
    return ((AutoAssemblyDecision.Verdict.Missing) decision.verdict()).reason();
  }

  @Test
  void neitherOfTwoArraysWithTheSameNameIsAssembled() {
    List<AutoAssemblyDecision> decisions =
        found(ALONE, Map.of(), member("/a", ONE, "here:vol"), member("/my b", TWO, "here:vol"));

    assertThat(missingReason(decisions.get(0)))
        .contains(MdUuid.format(TWO), "mirrorctl assemble vol /a,", "by its uuid");
    assertThat(missingReason(decisions.get(1)))
        .contains(MdUuid.format(ONE), "mirrorctl assemble vol '/my b',");
  }

  @Test
  void anArrayWhoseNameIsInUseNeedsAnotherName() {
    AutoAssemblyDecision decision =
        found(ALONE, Map.of("vol", TWO), member("/a", ONE, "here:vol")).getFirst();

    assertThat(missingReason(decision))
        .contains(MdUuid.format(TWO), "mirrorctl assemble OTHER-NAME /a");
  }

  @Test
  void anotherHostsArrayCausesNoConflict() {
    List<AutoAssemblyDecision> decisions =
        found(ALONE, Map.of(), member("/a", ONE, "there:vol"), member("/b", TWO, "here:vol"));

    assertThat(foreignReason(decisions.get(0))).contains("created on host there");
    assertThat(request(decisions.get(1)).disks()).containsExactly("/b");
  }

  @Test
  void anArrayWithoutAHostNameIsSkippedWithTheCommandThatAssemblesIt() {
    assertThat(foreignReason(found(ALONE, Map.of(), member("/a", ONE, "vol")).getFirst()))
        .contains("do not record on which host", "mirrorctl assemble vol /a");
  }

  @Test
  void aLongHostNameIsRecognizedInItsShortenedForm() {
    String host = "ip-10-0-12-217.eu-central-1.compute.internal";
    var there = new AutoAssemblyDecision.ScanningNode(Optional.empty(), host);
    for (String array : List.of("v", "data", "twenty-three-characters")) {
      String setName = HostName.shortenTo(30 - array.length(), host) + ":" + array;
      assertThat(setName).hasSizeLessThanOrEqualTo(31);

      assertThat(request(found(there, Map.of(), member("/a", ONE, setName)).getFirst()).array())
          .isEqualTo(array);
      for (String other : List.of("here", "ip-10-0-12-218.eu-central-1.compute.internal")) {
        var elsewhere = new AutoAssemblyDecision.ScanningNode(Optional.empty(), other);
        assertThat(foreignReason(found(elsewhere, Map.of(), member("/a", ONE, setName)).getFirst()))
            .contains("created on host");
      }
    }
  }

  @Test
  void anotherHostsArrayIsNotAssembled() {
    assertThat(foreignReason(found(ALONE, Map.of(), member("/a", ONE, "there:vol")).getFirst()))
        .contains("created on host there");
  }

  @Test
  void aClusteredArrayIsAssembledOnlyByNodesOfItsCluster() {
    var shared = member("/a", ONE, "lab:vol", BitmapKind.CLUSTERED, "lab");
    var strange = member("/b", TWO, "other:vol", BitmapKind.CLUSTERED, "other");

    assertThat(foreignReason(found(ALONE, Map.of(), shared).getFirst()))
        .contains("is not in a cluster");
    assertThat(request(found(IN_LAB, Map.of(), shared).getFirst()).array()).isEqualTo("vol");
    assertThat(foreignReason(found(IN_LAB, Map.of(), strange).getFirst()))
        .contains("array belongs to cluster other", "node belongs to cluster lab");
  }

  @Test
  void anArrayWithAnInvalidNameIsNotAssembled() {
    assertThat(found(ALONE, Map.of(), member("/a", ONE, "here:my disk")).getFirst().verdict())
        .isInstanceOf(AutoAssemblyDecision.Verdict.Missing.class);
  }

  @Test
  void aConfiguredArrayWithoutDisksReportsTheUnreadableDisks() {
    var wanted = new WantedArray("vol", List.of(), Optional.of(ONE), true, false, false);
    var scanResult =
        new MemberDiskScanner.Result(
            3, ImmutableList.of(member("/b", TWO, "vol")), ImmutableList.of("nbd://h/x: away"));

    AutoAssemblyDecision decision =
        AutoAssemblyDecision.forConfiguredArrays(List.of(wanted), scanResult, Map.of()).getFirst();

    assertThat(decision.verdict())
        .isEqualTo(
            new AutoAssemblyDecision.Verdict.Missing(
                "none of the 3 scanned disks, and no block device of this host, is a member of"
                    + " 00000000:00000001:00000000:00000001; left out: nbd://h/x:"
                    + " away"));
  }
}
