package io.mirrorctl.node.daemon.inventory;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.fuzz.FuzzTests;
import io.mirrorctl.volume.state.VolumeOrigin;
import java.io.IOException;
import java.util.Optional;
import java.util.UUID;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestFactory;

/** Pins the stored format of a volume's origin, and fuzzes its decoder. */
class VolumeOriginFuzzTest {
  private static final String STORED =
      """
      {"version":1,"claim":"shop/data-0","snapshot":"00000000-0000-0001-0000-000000000002"}
      """;

  private static Optional<VolumeOrigin> decode(String text) {
    try {
      return Optional.of(VersionedJsonCodec.decode(text, VolumeOrigin.class));
    } catch (IOException e) {
      return Optional.empty();
    }
  }

  @Test
  void theStoredFormatIsStable() {
    var origin = new VolumeOrigin(Optional.of("shop/data-0"), Optional.of(new UUID(1, 2)));
    assertThat(decode(STORED)).contains(origin);
    assertThat(VersionedJsonCodec.encode(origin)).isEqualTo(STORED);
    assertThat(decode("{\"version\":1,\"claim\":null,\"snapshot\":null}"))
        .contains(VolumeOrigin.NONE);
    assertThat(decode(STORED.replace("data-0", "two words"))).isEmpty();
  }

  @TestFactory
  Stream<DynamicTest> anOriginIsIgnoredOrCanBeStoredAgain() {
    return FuzzTests.of(VolumeOriginFuzzTest.class);
  }

  static void volumeOrigin(byte[] input) {
    Optional<VolumeOrigin> origin = decode(new String(input, UTF_8));
    assertThat(origin.map(VersionedJsonCodec::encode).flatMap(VolumeOriginFuzzTest::decode))
        .isEqualTo(origin);
  }
}
