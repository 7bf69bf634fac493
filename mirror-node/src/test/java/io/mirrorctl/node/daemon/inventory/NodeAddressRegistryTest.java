package io.mirrorctl.node.daemon.inventory;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.env.HostName;
import io.mirrorctl.net.Endpoint;
import java.io.IOException;
import java.util.List;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

class NodeAddressRegistryTest {
  private static final String RECORD =
      """
      {"version":1,"name":"h1","nbd":["nbds://192.0.2.1/"],"disks":["nbds://192.0.2.1:10810/sdb"]}
      """;

  @Test
  void onlyAddressesThatIdentifyThisHostArePublished() {
    assertThat(
            Stream.of(
                    "unix:/run/n1",
                    "127.0.0.1:1",
                    "localhost:2",
                    "[::1]:3",
                    ":4",
                    "0.0.0.0:5",
                    "192.0.2.1:6")
                .flatMap(address ->
                    NodeAddressRegistry.advertisedAddress(Endpoint.parse(address)).stream())
                .map(Endpoint::toString))
        .containsExactly(HostName.local() + ":4", HostName.local() + ":5", "192.0.2.1:6");
  }

  @Test
  void theRecordHasTheDocumentedLayout() throws IOException {
    var record =
        new NodeAddressRegistry.NodeRecord(
            "h1", List.of("nbds://192.0.2.1:10809"), List.of("nbds://192.0.2.1:10810/sdb"));
    assertThat(VersionedJsonCodec.encode(record)).isEqualTo(RECORD);
    assertThat(VersionedJsonCodec.decode(RECORD, NodeAddressRegistry.NodeRecord.class))
        .isEqualTo(record);
  }

  @Test
  void aTruncatedRecordIsRefused() {
    for (int length = 0; length < RECORD.strip().length(); length++) {
      String text = RECORD.substring(0, length);
      assertThatThrownBy(
              () -> VersionedJsonCodec.decode(text, NodeAddressRegistry.NodeRecord.class))
          .isInstanceOf(IOException.class);
    }
  }
}
