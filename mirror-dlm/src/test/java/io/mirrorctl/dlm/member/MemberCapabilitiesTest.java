package io.mirrorctl.dlm.member;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.env.ClusterFeature;
import io.mirrorctl.dlm.simulation.MemoryPeers;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreOp;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;

class MemberCapabilitiesTest {
  /** Builds an entry manually, following docs/reference/formats.md. */
  private static String entry(Incarnation id, String parameter) {
    return """
    mirrorctl-member 1
    id %s
    session-timeout-millis 9000
    lease-millis 6000
    %sparameter mirrorctl.arbiter no
    parameter mirrorctl.fence-agent no
    """
        .formatted(MembershipRecordFormat.formatIncarnation(id), parameter);
  }

  private final MemoryPeers peers = new MemoryPeers();
  private final Store store = peers.peer().store();

  private <T> T done(CompletableFuture<T> answer) {
    assertThat(peers.until(answer::isDone)).isTrue();
    return answer.join();
  }

  private void create(String path, String text) {
    var _ =
        done(
            store.commit(
                List.of(new StoreOp.Create(path, Bytes.utf8(text), StoreOp.Lifetime.PERSISTENT))));
  }

  private Incarnation member(int node, String parameter) {
    var id = new Incarnation(node, 7);
    create(MembershipZnodes.node(id), entry(id, parameter));
    return id;
  }

  @Test
  void aMemberSupportsAFeatureOnlyIfItAnnouncesIt() {
    create(MembershipZnodes.CLUSTER, "");
    create(MembershipZnodes.NODES, "");
    Incarnation current = member(1, "parameter mirrorctl.access yes\n");
    Incarnation released = member(2, "");

    assertThat(done(ClusterRoster.supports(store, current, ClusterFeature.ACCESS))).isTrue();
    assertThat(done(ClusterRoster.supports(store, released, ClusterFeature.ACCESS))).isFalse();
    assertThat(done(ClusterRoster.supports(store, new Incarnation(3, 7), ClusterFeature.ACCESS)))
        .isFalse();
  }
}
