package io.mirrorctl.node.daemon.inventory;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.io.BaseEncoding;
import io.mirrorctl.volume.state.ReplicaRecord;
import io.mirrorctl.volume.state.SourceRecord;
import java.io.IOException;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Pins the stored forms of replications. */
class ReplicationRecordsTest {

  private static final String ID = "00000000-0000-0001-0000-000000000002";

  private static <T extends Record> void assertUnchanged(String json, Class<T> type)
      throws IOException {
    String text = json.replace("\n", "").replace("ID", ID) + "\n";
    assertThat(VersionedJsonCodec.encode(VersionedJsonCodec.decode(text, type))).isEqualTo(text);
  }

  @Test
  void theRecordsOfBothSidesKeepTheirKeys() throws IOException {
    assertUnchanged(
        """
        {"version":1,"source":{"grant":"g","site":"lab","volume":"db","array":"ID"},"series":"ID",
        "settings":{"intervalMillis":60000,"maxBytesPerSecond":1,"keep":"daily=7","pools":["ID"]},
        "transfers":{"number":2,"pending":{"token":3,"pool":"ID","timeMillis":4,"percent":5,"advancedMillis":6},
        "cycleMillis":7,"failure":"f"},"handover":{"sinceNumber":8,"sinceMillis":9,"following":true,
        "sourceWritable":true,"wantedNumber":10,"finalNumber":11}}
        """,
        ReplicaRecord.class);
    assertUnchanged(
        """
        {"version":1,"intervalMillis":1,"sinceMillis":2,"lastMillis":3,"sentMillis":4,"peerPromoted":true,"refusal":"r"}
        """,
        SourceRecord.class);
  }

  private static String grant(String site, String address) {
    String json =
        """
        {"version":1,"site":"%s","volume":"db","array":"%s","addresses":["%s"],"authorities":"a","identity":"secret"}
        """
            .formatted(site, ID, address);
    return "mirrorctl-grant:" + BaseEncoding.base64Url().encode(json.getBytes(UTF_8));
  }

  @Test
  void aGrantKeepsItsForm() throws IOException {
    ReplicaGrant grant = ReplicaGrant.decode(grant("lab", "h1:10809"));

    assertThat(grant.encode()).isEqualTo(grant("lab", "h1:10809"));
    assertThat(grant.toString()).doesNotContain("secret");
  }

  @ParameterizedTest
  @CsvSource({"lab; reboot, h1:10809", "lab, unix:/tmp/socket", "lab, h1:0"})
  void aGrantWithAnotherKindOfNameOrAddressIsRefused(String site, String address) {
    assertThatThrownBy(() -> ReplicaGrant.decode(grant(site, address)))
        .hasMessageContaining("damaged")
        .hasNoCause();
  }
}
