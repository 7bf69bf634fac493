package io.mirrorctl.core.block;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.RandomValues;
import io.mirrorctl.core.block.DeviceMapperDevice.Target;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.charset.StandardCharsets;
import org.junit.jupiter.api.Test;

/** Tests the parsing of responses to DM_TABLE_STATUS, laid out as in {@code linux/dm-ioctl.h}. */
class DeviceMapperDeviceTest {
  private static final int HEADER_BYTES = 312;
  private static final int SPEC_BYTES = 40;
  private static final int[] LENGTHS_AND_COUNTS = {12, 16, 20, 28};

  private static final Target THIN = new Target("thin", ImmutableList.of("253:0", "1"));
  private static final Target LINEAR = new Target("linear", ImmutableList.of("8:1", "2048"));

  private static ByteBuffer response(Target... targets) {
    ByteBuffer response = ByteBuffer.allocate(1024).order(ByteOrder.nativeOrder());
    response.putInt(12, response.capacity()).putInt(16, HEADER_BYTES).putInt(20, targets.length);
    int at = HEADER_BYTES;
    for (Target target : targets) {
      byte[] arguments =
          (String.join(" ", target.arguments()) + " \0").getBytes(StandardCharsets.US_ASCII);
      int next = Math.ceilDiv(at + SPEC_BYTES + arguments.length, 8) * 8;
      response.putInt(at + 20, next - HEADER_BYTES);
      response.put(at + 24, target.type().getBytes(StandardCharsets.US_ASCII));
      response.put(at + SPEC_BYTES, arguments);
      at = next;
    }
    return response;
  }

  @Test
  void theTableHasTypesAndArguments() {
    assertThat(DeviceMapperDevice.parseTargets(response())).isEmpty();
    assertThat(DeviceMapperDevice.parseTargets(response(THIN))).containsExactly(THIN);
    assertThat(DeviceMapperDevice.parseTargets(response(LINEAR, THIN, LINEAR)))
        .containsExactly(LINEAR, THIN, LINEAR);
  }

  @Test
  void aTruncatedTableIsIgnored() {
    assertThat(DeviceMapperDevice.parseTargets(response(THIN).putInt(28, 1 << 8))).isEmpty();
  }

  @Test
  void wrongLengthsAreNeverFollowed() {
    RandomValues.times(
        5_000,
        draw -> {
          ByteBuffer response = response(LINEAR, THIN);
          for (int i = draw.between(1, 3); i > 0; i--) {
            int at =
                draw.anyBoolean()
                    ? LENGTHS_AND_COUNTS[draw.between(0, LENGTHS_AND_COUNTS.length - 1)]
                    : HEADER_BYTES + 4 * draw.between(0, 30);
            response.putInt(at, draw.anyBoolean() ? draw.anyInt() : draw.between(0, 2048));
          }
          int bytes = draw.between(0, response.capacity());
          ByteBuffer truncated = response.slice(0, bytes).order(ByteOrder.nativeOrder());
          assertThat(DeviceMapperDevice.parseTargets(truncated))
              .hasSizeLessThanOrEqualTo(bytes / SPEC_BYTES);
        });
  }

  @Test
  void tablesNameDevicesByTheirNumbers() {
    assertThat(DeviceMapperDevice.parse("253:17")).contains(new DeviceMapperDevice(253, 17));
    for (String wrong : new String[] {"", ":", "253", "a:1", "1:2:3", "99999999999:1"}) {
      assertThat(DeviceMapperDevice.parse(wrong)).isEmpty();
    }
  }
}
