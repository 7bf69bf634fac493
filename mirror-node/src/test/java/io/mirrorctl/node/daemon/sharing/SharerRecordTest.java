package io.mirrorctl.node.daemon.sharing;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.dlm.record.ClusterTextRecordStore;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.Client;
import io.mirrorctl.nbd.SharedAccess;
import io.mirrorctl.node.daemon.sharing.SharerRecord.Cause;
import io.mirrorctl.node.daemon.sharing.SharerRecord.Sharer;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.UUID;
import org.junit.jupiter.api.Test;

class SharerRecordTest {
  private static Sharer sharer(String host, int id) {
    return new Sharer(new Client(new UUID(0, id), host), Duration.ofSeconds(60), Long.MIN_VALUE);
  }

  @Test
  void theStoredFormStaysReadable() throws IOException {
    String text =
        """
        version 1
        group 00000000-0000-0007-0000-000000000007
        sharer h1 00000000-0000-0000-0000-000000000002 60000 -9223372036854775808
        ended h1 00000000-0000-0000-0000-000000000001 replaced
        """;
    SharerRecord record =
        SharerRecord.NONE
            .withNewGroup(new UUID(7, 7))
            .admit(sharer("h1", 1))
            .admit(sharer("h1", 2));
    assertThat(record.encode()).isEqualTo(text);
    assertThat(SharerRecord.decode(text)).isEqualTo(record);
  }

  @Test
  void anUnknownRecordIsNotUsed() {
    for (String text : List.of("", "version 2\n", "version 1\nsharer h1\n", "version 1\nnew x\n")) {
      assertThatThrownBy(() -> SharerRecord.decode(text)).isInstanceOf(IOException.class);
    }
  }

  @Test
  void aFullRecordFitsAndStillKnowsEveryHost() {
    SharerRecord record =
        SharerRecord.NONE.admit(sharer("once", 0)).end(_ -> true, Cause.DISPLACED);
    for (int id = 1; id <= SharerRecord.MAX_SHARERS + SharerRecord.MAX_ENDED + 5; id++) {
      String host =
          ("%0" + SharedAccess.MAX_HOST_LENGTH + "d").formatted(id % SharerRecord.MAX_SHARERS);
      record = record.admit(sharer(host, id));
    }
    assertThat(record.ended()).hasSize(SharerRecord.MAX_ENDED);
    assertThat(record.knows("once")).isTrue();
    assertThat(record.encode().length()).isLessThan(ClusterTextRecordStore.MAX_BYTES);
  }
}
