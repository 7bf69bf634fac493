package io.mirrorctl.node.targets;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.collect.ImmutableSortedMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.junit.jupiter.api.Test;

class HeadsStatusBuilderTest {
  private static HeadsSnapshot.Head head(int group, String... portals) {
    return new HeadsSnapshot.Head(
        new HeadRegistration(
            group, "n" + group, group, List.of(portals), Optional.empty(), List.of(), Map.of()),
        true);
  }

  private static HeadsStatus status(HeadsSnapshot.Head... heads) {
    var all = ImmutableSortedMap.<Integer, HeadsSnapshot.Head>naturalOrder();
    for (HeadsSnapshot.Head head : heads) {
      all.put(head.entry().group(), head);
    }
    var none = new ServedTargets(null, null);
    return new HeadsStatusBuilder("n1", new HeadsSnapshot(all.build()), none, Map.of())
        .status(List.of(), Optional.empty(), Optional.empty());
  }

  @Test
  void aHeadWithoutAnAddressOfItsOwnIsNamed() {
    HeadsStatus status = status(head(1, "10.0.0.1:3260"), head(2, ":3260"));
    assertThat(status.state()).isEqualTo("ha");
    assertThat(status.reason().orElseThrow()).contains("one path only", "start n2 with");
    assertThat(status(head(1, "10.0.0.1:3260"), head(2, "10.0.0.2:3260")).reason()).isEmpty();
    assertThat(status(head(2, ":3260")).reason()).as("there is no second path").isEmpty();
  }

  @Test
  void aHeadWhosePortalsAreClosedLacksNoAddress() {
    assertThat(status(head(1), head(2)).reason()).isEmpty();
    assertThat(status(head(1, "10.0.0.1:3260"), head(2)).reason()).isEmpty();
  }
}
