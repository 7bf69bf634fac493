package io.mirrorctl.core.block;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Splitter;
import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.block.DeviceMapperDevice.Target;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Uses tables in the format of {@code dmsetup table}. */
class ThinVolumeDetectorTest {
  private static final String POOL = "thin-pool 7:0 7:1 128 0 ";

  private final Map<DeviceMapperDevice, List<Target>> tables = new HashMap<>();

  private void table(int minor, String... parts) {
    tables.put(
        new DeviceMapperDevice(253, minor),
        List.of(parts).stream().map(ThinVolumeDetectorTest::target).toList());
  }

  private static Target target(String line) {
    List<String> words = Splitter.on(' ').omitEmptyStrings().splitToList(line);
    return new Target(words.getFirst(), ImmutableList.copyOf(words.subList(1, words.size())));
  }

  private boolean isZeroingThin(int minor) {
    return ThinVolumeDetector.isZeroingThinVolume(
        new DeviceMapperDevice(253, minor), device -> tables.getOrDefault(device, List.of()));
  }

  @ParameterizedTest
  @ValueSource(
      strings = {"", "0", "1 no_discard_passdown", "2 no_discard_passdown error_if_no_space"})
  void aPoolZeroesNewlyAllocatedBlocks(String features) {
    table(0, POOL + features);
    table(1, "thin 253:0 1");
    assertThat(isZeroingThin(1)).isTrue();
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "1 skip_block_zeroing",
        "2 skip_block_zeroing no_discard_passdown",
        "1 ignore_discard",
        "1 read_only",
        "1 something_new"
      })
  void aPoolMayBeConfiguredToSkipZeroing(String features) {
    table(0, POOL + features);
    table(1, "thin 253:0 1");
    assertThat(isZeroingThin(1)).isFalse();
  }

  @Test
  void aVolumeWithAnOriginReadsFromThere() {
    table(0, POOL + "0");
    table(1, "thin 253:0 1 8:16");
    assertThat(isZeroingThin(1)).isFalse();
  }

  @Test
  void aVolumeMadeOfThinOnesIsThin() {
    table(0, POOL + "0");
    table(1, "thin 253:0 1");
    table(2, "linear 253:1 2048", "linear 253:1 8192");
    assertThat(isZeroingThin(2)).isTrue();
    table(2, "linear 253:1 2048", "linear 8:0 8192");
    assertThat(isZeroingThin(2)).isFalse();
    table(2, "crypt 253:1 2048");
    assertThat(isZeroingThin(2)).isFalse();
  }

  @Test
  void aVolumeThatCannotBeIdentifiedIsNotThin() {
    assertThat(isZeroingThin(1)).isFalse();
    table(1, "thin 253:0 1"); // The volume's pool does not respond.
    assertThat(isZeroingThin(1)).isFalse();
    table(1, "thin pool 1");
    assertThat(isZeroingThin(1)).isFalse();
    table(1, "thin 253:0 1");
    table(0, POOL + "0", POOL + "0");
    assertThat(isZeroingThin(1)).isFalse();
  }
}
