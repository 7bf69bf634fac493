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

class ScanDecisionTest {
  private static final UUID ONE = new UUID(1, 1);
  private static final UUID TWO = new UUID(2, 2);
  private static final ScanDecision.ScanningNode ALONE =
      new ScanDecision.ScanningNode(Optional.empty(), "here");
  private static final ScanDecision.ScanningNode IN_LAB =
      new ScanDecision.ScanningNode(Optional.of("lab"), "here");

  private static DiskSearch.FoundMember member(String disk, UUID set, String name) {
    return member(disk, set, name, BitmapKind.INTERNAL, "");
  }

  private static DiskSearch.FoundMember member(
      String disk, UUID set, String name, BitmapKind kind, String cluster) {
    Superblock superblock = Superblock.builder().setUuid(set).setName(name).build();
    return new DiskSearch.FoundMember(disk, superblock, kind, cluster, ImmutableList.of());
  }

  private static List<ScanDecision> found(
      ScanDecision.ScanningNode looker,
      Map<String, UUID> running,
      DiskSearch.FoundMember... members) {
    return ScanDecision.found(
        new DiskSearch.Result(members.length, ImmutableList.copyOf(members), ImmutableList.of()),
        running,
        looker);
  }

  private static NodeRequest.Assemble request(ScanDecision choice) {
    assertThat(choice.verdict()).isInstanceOf(ScanDecision.Verdict.Start.class);
    return ((ScanDecision.Verdict.Start) choice.verdict()).request();
  }

  private static String foreign(ScanDecision choice) {
    assertThat(choice.verdict()).isInstanceOf(ScanDecision.Verdict.Foreign.class);
    return ((ScanDecision.Verdict.Foreign) choice.verdict()).reason();
  }

  @Test
  void disksOfOneUuidAreOneArrayUnderTheNameInTheirSuperblocks() {
    List<ScanDecision> choices =
        found(
            ALONE,
            Map.of(),
            member("/a", ONE, "here:vol"),
            member("/b", TWO, "here:plain"),
            member("/c", ONE, "here:vol"));

    assertThat(choices).hasSize(2);
    assertThat(request(choices.get(0)))
        .isEqualTo(NodeRequest.Assemble.of("vol", List.of("/a", "/c")));
    assertThat(request(choices.get(1)).array()).isEqualTo("plain");
  }

  @Test
  void anArrayInUseIsKnownByItsUuidUnderWhateverName() {
    List<ScanDecision> choices = found(ALONE, Map.of("mine", ONE), member("/a", ONE, "here:vol"));

    assertThat(choices)
        .containsExactly(
            new ScanDecision("mine", Optional.of(ONE), new ScanDecision.Verdict.Running()));
  }

  private static String missing(ScanDecision choice) {
    assertThat(choice.verdict()).isInstanceOf(ScanDecision.Verdict.Missing.class);
    return ((ScanDecision.Verdict.Missing) choice.verdict()).reason();
  }

  @Test
  void ofTwoArraysOfOneNameNoneIsTakenForItsPlace() {
    List<ScanDecision> choices =
        found(ALONE, Map.of(), member("/a", ONE, "here:vol"), member("/my b", TWO, "here:vol"));

    assertThat(missing(choices.get(0)))
        .contains(MdUuid.format(TWO), "mirrorctl assemble vol /a,", "by its uuid");
    assertThat(missing(choices.get(1)))
        .contains(MdUuid.format(ONE), "mirrorctl assemble vol '/my b',");
  }

  @Test
  void aNameThatIsInUseNeedsAnother() {
    ScanDecision choice =
        found(ALONE, Map.of("vol", TWO), member("/a", ONE, "here:vol")).getFirst();

    assertThat(missing(choice)).contains(MdUuid.format(TWO), "mirrorctl assemble OTHER-NAME /a");
  }

  @Test
  void anotherHostsArrayCausesNoConflict() {
    List<ScanDecision> choices =
        found(ALONE, Map.of(), member("/a", ONE, "there:vol"), member("/b", TWO, "here:vol"));

    assertThat(foreign(choices.get(0))).contains("created on host there");
    assertThat(request(choices.get(1)).disks()).containsExactly("/b");
  }

  @Test
  void anArrayWithoutAHostNameIsSkippedWithTheCommandThatAssemblesIt() {
    assertThat(foreign(found(ALONE, Map.of(), member("/a", ONE, "vol")).getFirst()))
        .contains("do not record on which host", "mirrorctl assemble vol /a");
  }

  @Test
  void aHostIsKnownByItsNameHoweverLongThatIs() {
    String host = "ip-10-0-12-217.eu-central-1.compute.internal";
    var there = new ScanDecision.ScanningNode(Optional.empty(), host);
    for (String array : List.of("v", "data", "twenty-three-characters")) {
      String told = HostName.shortenTo(30 - array.length(), host) + ":" + array;
      assertThat(told).hasSizeLessThanOrEqualTo(31);

      assertThat(request(found(there, Map.of(), member("/a", ONE, told)).getFirst()).array())
          .isEqualTo(array);
      for (String other : List.of("here", "ip-10-0-12-218.eu-central-1.compute.internal")) {
        var elsewhere = new ScanDecision.ScanningNode(Optional.empty(), other);
        assertThat(foreign(found(elsewhere, Map.of(), member("/a", ONE, told)).getFirst()))
            .contains("created on host");
      }
    }
  }

  @Test
  void anArrayOfAnotherHostIsNotTaken() {
    assertThat(foreign(found(ALONE, Map.of(), member("/a", ONE, "there:vol")).getFirst()))
        .contains("created on host there");
  }

  @Test
  void aClusteredArrayIsForTheNodesOfItsCluster() {
    var shared = member("/a", ONE, "lab:vol", BitmapKind.CLUSTERED, "lab");
    var strange = member("/b", TWO, "other:vol", BitmapKind.CLUSTERED, "other");

    assertThat(foreign(found(ALONE, Map.of(), shared).getFirst())).contains("belongs to none");
    assertThat(request(found(IN_LAB, Map.of(), shared).getFirst()).array()).isEqualTo("vol");
    assertThat(foreign(found(IN_LAB, Map.of(), strange).getFirst()))
        .contains("nodes of cluster other", "belongs to cluster lab");
  }

  @Test
  void aNameThatCannotBeOneHereIsSaidToNeedAnother() {
    assertThat(found(ALONE, Map.of(), member("/a", ONE, "here:my disk")).getFirst().verdict())
        .isInstanceOf(ScanDecision.Verdict.Missing.class);
  }

  @Test
  void aConfiguredArrayWithoutDisksSaysWhatWasNotRead() {
    var wanted = new WantedArray("vol", List.of(), Optional.of(ONE), true, false, false);
    var look =
        new DiskSearch.Result(
            3, ImmutableList.of(member("/b", TWO, "vol")), ImmutableList.of("nbd://h/x: away"));

    ScanDecision choice = ScanDecision.configured(List.of(wanted), look, Map.of()).getFirst();

    assertThat(choice.verdict())
        .isEqualTo(
            new ScanDecision.Verdict.Missing(
                "none of the 3 scanned disks, and no block device of this host, is a member of"
                    + " 00000000:00000001:00000000:00000001; left out: nbd://h/x:"
                    + " away"));
  }
}
