package io.mirrorctl.core.format;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIllegalArgumentException;

import io.mirrorctl.core.RandomValues;
import java.util.HexFormat;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class MdUuidTest {
  private static final UUID SAMPLE = UUID.fromString("447f425b-21f8-c7b7-7413-fd5d9af5dfdb");

  @Test
  void isWrittenInFourGroupsOfEightDigits() {
    assertThat(MdUuid.format(SAMPLE)).isEqualTo("447f425b:21f8c7b7:7413fd5d:9af5dfdb");
  }

  @Test
  void theBytesOnDiskAreInTheOrderOfTheDigits() {
    assertThat(HexFormat.of().formatHex(MdUuid.toBytes(SAMPLE)))
        .isEqualTo("447f425b21f8c7b77413fd5d9af5dfdb");
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "447f425b:21f8c7b7:7413fd5d:9af5dfdb",
        "447F425B-21F8-C7B7-7413-FD5D9AF5DFDB",
        "447f425b.21f8c7b7.7413fd5d.9af5dfdb",
        "447f425b21f8c7b77413fd5d9af5dfdb"
      })
  void everyUsualNotationIsRead(String text) {
    assertThat(MdUuid.parse(text)).isEqualTo(SAMPLE);
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "",
        "447f425b:21f8c7b7:7413fd5d:9af5dfd",
        "447f425b:21f8c7b7:7413fd5d:9af5dfdbb",
        "447f425b:21f8c7b7:7413fd5d:9af5dfdg",
        "447f425b:21f8c7b7:7413fd5d:9af5dfd\u0661"
      })
  void otherTextIsRefusedByName(String text) {
    assertThatIllegalArgumentException()
        .isThrownBy(() -> MdUuid.parse(text))
        .withMessageContaining("\"" + text + "\" is not a UUID");
  }

  @Test
  void aUuidHas16Bytes() {
    assertThatIllegalArgumentException().isThrownBy(() -> MdUuid.fromBytes(new byte[17]));
  }

  @Test
  void everyUuidRoundTripsThroughTextAndBytes() {
    RandomValues.times(
        200,
        draw -> {
          UUID uuid = new UUID(draw.anyLong(), draw.anyLong());
          assertThat(MdUuid.parse(MdUuid.format(uuid))).isEqualTo(uuid);
          assertThat(MdUuid.fromBytes(MdUuid.toBytes(uuid))).isEqualTo(uuid);
        });
  }
}
