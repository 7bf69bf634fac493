package io.mirrorctl.cluster;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIllegalArgumentException;

import com.google.common.collect.ImmutableList;
import com.google.common.collect.ImmutableSortedSet;
import io.mirrorctl.core.block.LostSession;
import io.mirrorctl.dlm.message.ClusterMessage.Cut;
import java.util.List;
import java.util.UUID;
import org.junit.jupiter.api.Test;

class PathReportTest {
  private static final String STORED =
      """
      mirrorctl-paths 1
      slot 2
      clients 3
      reached 0
      reached 4
      copy 0
      unusable 1
      session 1 00000000-0000-0001-0000-000000000002 00000000-0000-0003-0000-000000000004 5
      slot 0
      clients 0
      """;

  @Test
  void theStoredFormIsTheDocumentedOne() {
    ImmutableSortedSet<Integer> none = ImmutableSortedSet.of();
    List<PathReport> reports =
        List.of(
            new PathReport(
                2,
                3,
                ImmutableSortedSet.of(0, 4),
                ImmutableSortedSet.of(0),
                ImmutableSortedSet.of(1),
                ImmutableList.of(new Cut(1, new LostSession(new UUID(1, 2), new UUID(3, 4), 5)))),
            new PathReport(0, 0, none, none, none, ImmutableList.of()));

    assertThat(PathReport.encode(reports)).isEqualTo(STORED);
    assertThat(PathReport.decode(STORED)).isEqualTo(reports);
  }

  @Test
  void aLaterVersionIsRefused() {
    assertThatIllegalArgumentException()
        .isThrownBy(() -> PathReport.decode(STORED.replace("paths 1", "paths 2")));
  }
}
