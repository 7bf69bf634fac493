package io.mirrorctl.core.array.internal.io;

import static io.mirrorctl.core.array.ClusteredArrayRig.clustered;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.array.ArrayInternals;
import io.mirrorctl.core.array.InProcessTestCluster;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import org.junit.jupiter.api.Test;

class ReadMemberSelectorTest {
  /** Another node may be writing there, so a second member could return older data. */
  @Test
  void aSlowReadOfASharedArrayIsNotRedirected() throws Exception {
    try (InProcessTestCluster cluster = new InProcessTestCluster(clustered(2))) {
      ArrayInternals internals = ArrayInternals.of(cluster.joinIdle().array());
      MemberSet members = internals.members().current();
      var selector = internals.readers();
      ReadMemberSelector.Part read = selector.splitByMember(members, 0, 4096, 1, false).getFirst();

      assertThat(members.inSync()).hasSize(2);
      assertThat(selector.hasAlternative(members, read)).as("may be redirected").isFalse();
    }
  }
}
