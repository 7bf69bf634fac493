package io.mirrorctl.attach;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIOException;

import io.mirrorctl.attach.SuspendedAttachment.Device;
import io.mirrorctl.attach.SuspendedAttachment.Failover;
import io.mirrorctl.nbd.failover.FailoverCodec;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Pins the stored form, which a later release may have to restore. */
class SuspendedAttachmentTest {
  private static final String STORED =
      """
      {"version":1,"array":"db","uuid":"u","process":"7 99","sinceMillis":5,\
      "device":{"config":"c","unit":"a.service","mounts":[{"directory":"/my data",\
      "partition":"p1","type":"ext4","options":"rw","boundFrom":"/b"}],"services":["db.service"]},\
      "failover":{"paused":false,"held":true}}\
      """;

  @Test
  void theStoredFormHasEveryValue() throws IOException {
    var mount = new SavedMount("/my data", "p1", "ext4", "rw", Optional.of("/b"));
    var device = new Device("c", Optional.of("a.service"), List.of(mount), List.of("db.service"));
    var record =
        new SuspendedAttachment(
            "db", "u", "7 99", 5, Optional.of(device), Optional.of(new Failover(false, true)));

    assertThat(FailoverCodec.decode(STORED, SuspendedAttachment.class)).isEqualTo(record);
    assertThat(FailoverCodec.encode(record)).isEqualTo(STORED);
  }

  @ParameterizedTest
  @ValueSource(strings = {"uuid", "mounts", "options", "services", "paused", "held"})
  void aMissingSettingIsNotGuessed(String key) {
    assertThatIOException()
        .isThrownBy(
            () -> FailoverCodec.decode(STORED.replace(key, "other"), SuspendedAttachment.class));
  }
}
