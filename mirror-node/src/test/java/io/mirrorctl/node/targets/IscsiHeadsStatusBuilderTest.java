package io.mirrorctl.node.targets;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.collect.ImmutableSortedMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.junit.jupiter.api.Test;

class IscsiHeadsStatusBuilderTest {
  private static IscsiHeadsSnapshot.Head head(int group, String... portals) {
    return new IscsiHeadsSnapshot.Head(
        new IscsiHeadRegistration(
            group, "n" + group, group, List.of(portals), Optional.empty(), List.of(), Map.of()),
        true);
  }

  private static IscsiHeadsStatus status(IscsiHeadsSnapshot.Head... heads) {
    var all = ImmutableSortedMap.<Integer, IscsiHeadsSnapshot.Head>naturalOrder();
    for (IscsiHeadsSnapshot.Head head : heads) {
      all.put(head.entry().group(), head);
    }
    var none = new ServedTargets(null, null);
    return new IscsiHeadsStatusBuilder("n1", new IscsiHeadsSnapshot(all.build()), none, Map.of())
        .status(List.of(), Optional.empty(), Optional.empty());
  }

  @Test
  void aHeadWithoutAnAddressOfItsOwnIsNamed() {
    IscsiHeadsStatus status = status(head(1, "10.0.0.1:3260"), head(2, ":3260"));
    assertThat(status.state()).isEqualTo("ha");
    assertThat(status.reason().orElseThrow()).contains("one path only", "start n2 with");
    assertThat(status(head(1, "10.0.0.1:3260"), head(2, "10.0.0.2:3260")).reason()).isEmpty();
    assertThat(status(head(2, ":3260")).reason()).as("there is no second path").isEmpty();
  }

  @Test
  void aHeadWithClosedPortalsIsNotReportedAsLackingAnAddress() {
    assertThat(status(head(1), head(2)).reason()).isEmpty();
    assertThat(status(head(1, "10.0.0.1:3260"), head(2)).reason()).isEmpty();
  }
}
