package io.mirrorctl.nbd;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.pool.ImageChanges;
import io.mirrorctl.core.pool.ImageRig;
import io.mirrorctl.core.pool.PoolException;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import org.junit.jupiter.api.Test;

/** Compares the messages about changes and damage with their documented layouts. */
class ImageRequestLayoutTest {
  private static final String MONDAY = "snapshot db monday 00000000-0000-0003-0000-000000000004\n";
  private static final String REPLY = "mirrorctl-pool-reply 1\n";

  private static void assertLayout(PoolRequest.Operation operation, String lines) {
    var request = new PoolRequest(new UUID(0, 1), Optional.empty(), operation);
    String text = "mirrorctl-pool-request 1\npool 00000000-0000-0000-0000-000000000001\n" + lines;
    assertThat(PoolProtocol.encode(request)).isEqualTo(text);
    assertThat(PoolProtocol.decodeRequest(text)).isEqualTo(request);
  }

  @Test
  void requests() {
    assertLayout(new PoolRequest.Status(), "operation status-with-damage\n");
    assertLayout(
        new PoolRequest.MarkImage(ImageRig.MONDAY, true),
        "operation mark-image\n" + MONDAY + "damaged yes\n");
    assertLayout(
        new PoolRequest.QueryChanges(ImageRig.MONDAY, ImageRig.MONDAY, 4096),
        "operation image-changes\n" + MONDAY + MONDAY + "from 4096\n");
  }

  @Test
  void changesMustBeAscendingBlocksWithinTheirPage() throws PoolException {
    String page = REPLY + "compared 65536\nchanged 8 24\n";
    assertThat(PoolProtocol.decodeReply(page, "server"))
        .isEqualTo(new PoolReply.Changes(new ImageChanges(List.of(new SectorRange(8, 24)), 65536)));
    for (String range : List.of("0 8", "32 33", "40 32", "120 136")) {
      assertThatThrownBy(() -> PoolProtocol.decodeReply(page + "changed " + range + "\n", "server"))
          .isInstanceOf(IllegalArgumentException.class);
    }
  }

  @Test
  void onlyADamagedImageHasALineAboutDamage() throws PoolException {
    String intact =
        REPLY
            + "sector 512\nspace 9 1 1 1 1.0\n"
            + MONDAY
            + "image finished 4096\npath /p\nadded 1\n";
    var reply = (PoolReply.Status) PoolProtocol.decodeReply(intact + "damaged yes\n", "server");
    var plain = (PoolReply.Status) PoolProtocol.decodeReply(intact, "server");

    assertThat(reply.status().images().getFirst().damaged()).isTrue();
    assertThat(PoolProtocol.encodeSuccess(plain)).isEqualTo(intact);
    assertThat(plain.status().images().getFirst().damaged()).isFalse();
  }
}
