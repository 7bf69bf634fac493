package io.mirrorctl.node.targets;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.ha.ScsiCommandForwarder;
import io.mirrorctl.ha.link.InterlinkCompatibilitySettings;
import io.mirrorctl.ha.link.InterlinkPeer;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests the settings on which two heads must agree before they connect. */
class ScsiCommandForwardingEndpointTest {
  private static final UUID ARRAY = new UUID(1, 2);
  private static final String TARGET = "iqn.2026-01.com.example:disks";

  @TempDir private Path directory;

  /** Returns served targets whose arrays have the given size. */
  private ServedTargets served(long size) {
    var arrays = new FakeArrays();
    arrays.size = size;
    var source =
        new LogicalUnitFactory(
            arrays,
            new FileTargetStore(directory),
            Optional.empty(),
            Optional.empty(),
            Env.system());
    return new ServedTargets(source, null);
  }

  /**
   * Returns the settings of a head that uses an array of the given size. A size of 0 means that the
   * head does not have the array.
   */
  private InterlinkCompatibilitySettings settings(long size, IscsiHeadsSnapshot heads)
      throws IOException {
    var lun =
        new TargetRecord.Lun(
            0, "vol", MdUuid.format(ARRAY), true, false, false, 512, 4096, false, false);
    var served = served(size);
    served.add(
        new TargetRecord(
            TARGET, Optional.of(IscsiTargetMultipathMode.PROXY), List.of(lun), List.of()));
    return link(1, heads, served).settings();
  }

  private static ScsiCommandForwardingEndpoint link(
      int group, IscsiHeadsSnapshot heads, ServedTargets served) {
    var setup =
        new ScsiCommandForwardingEndpoint.Setup(
            Optional.empty(), new UUID(5, 6), Duration.ofSeconds(15), Duration.ofSeconds(1));
    var proxy = new ScsiCommandForwarder(_ -> Optional.empty(), Env.system());
    return new ScsiCommandForwardingEndpoint(
        setup, "n" + group, group, 1, () -> heads, served, proxy, Env.system());
  }

  private static IscsiHeadsSnapshot.Head head(int group, boolean hasArray) {
    List<String> arrays = hasArray ? List.of(ARRAY.toString()) : List.of();
    return new IscsiHeadsSnapshot.Head(
        new IscsiHeadRegistration(
            group, "n" + group, group, List.of(), Optional.empty(), arrays, Map.of()),
        true);
  }

  private static IscsiHeadsSnapshot.Head linked(int group, long incarnation) {
    Optional<String> interlink = Optional.of("10.1.0.%d:3262".formatted(group));
    return new IscsiHeadsSnapshot.Head(
        new IscsiHeadRegistration(
            group,
            "n" + group,
            incarnation,
            List.of(),
            interlink,
            List.of(ARRAY.toString()),
            Map.of()),
        true);
  }

  private Optional<String> peerOf(int group, IscsiHeadsSnapshot heads) {
    var served = served(512);
    return link(group, heads, served).other().map(InterlinkPeer::name);
  }

  @Test
  void aThirdHeadBreaksNoLinkAndReplacesAHeadThatDies() {
    IscsiHeadsSnapshot heads =
        IscsiHeadsSnapshot.of(List.of(linked(1, 9), linked(2, 4), linked(3, 7)));
    assertThat(peerOf(1, heads)).isEmpty();
    assertThat(peerOf(2, heads)).contains("n3");
    assertThat(peerOf(3, heads)).contains("n2");

    assertThat(heads.candidates(ARRAY, true).map(head -> head.entry().group()))
        .as("order of the candidates for master")
        .containsExactly(2, 3, 1);

    IscsiHeadsSnapshot left = heads.withLiveness(incarnation -> incarnation == 4);
    assertThat(peerOf(1, left)).contains("n3");
    assertThat(peerOf(3, left)).contains("n1");
  }

  @Test
  void headsThatSeeDifferentArraySizesAreIncompatible() throws IOException {
    IscsiHeadsSnapshot both = IscsiHeadsSnapshot.of(List.of(head(1, true), head(2, true)));
    assertThat(settings(1 << 20, both))
        .isEqualTo(settings(1 << 20, both))
        .isNotEqualTo(settings(512, both));
  }

  @Test
  void aHeadWithoutTheArrayAgreesWithTheOneThatHasIt() throws IOException {
    IscsiHeadsSnapshot one = IscsiHeadsSnapshot.of(List.of(head(1, true), head(2, false)));
    assertThat(settings(1 << 20, one)).isEqualTo(settings(0, one));
  }
}
