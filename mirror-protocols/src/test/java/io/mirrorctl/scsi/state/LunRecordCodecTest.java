package io.mirrorctl.scsi.state;

import static io.mirrorctl.scsi.state.LunRecords.ALICE;
import static io.mirrorctl.scsi.state.LunRecords.FRESH;
import static io.mirrorctl.scsi.state.LunRecords.FULL;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.collect.ImmutableMap;
import io.mirrorctl.scsi.protocol.InitiatorPort;
import io.mirrorctl.scsi.protocol.TargetPort;
import java.io.IOException;
import java.util.Optional;
import org.junit.jupiter.api.Test;

class LunRecordCodecTest {
  /** The example record, in the format of docs/reference/formats.md. */
  private static final String TEXT =
      """
      mirrorctl-lun 1
      version 7
      identity 3123456789abcdef
      modes true false
      saved-modes false true
      sanitizing 1 true false 3 00ff 2048 4096 false
      generation 4294967294
      registration 0000000000000abc iqn.2026-01.org.example:alice 000000023d000000 iqn.2026-01.org.example:disks 1
      registration ffffffffffffffff iqn.2026-01.org.example:bob 000000023d000001 iqn.2026-01.org.example:disks 1
      reservation 3 iqn.2026-01.org.example:bob 000000023d000001 iqn.2026-01.org.example:disks 1
      reserved 0000000000000077 1 iqn.2026-01.org.example:alice 000000023d000000 iqn.2026-01.org.example:disks 1
      preventing 0000000000000077 2 iqn.2026-01.org.example:bob 000000023d000001 iqn.2026-01.org.example:disks 1
      preventing 0000000000000077 3 iqn.2026-01.org.example:carol 000000023d000002 iqn.2026-01.org.example:disks 1
      ejected 0000000000000077 3 iqn.2026-01.org.example:carol 000000023d000002 iqn.2026-01.org.example:disks 1
      preferred 2
      master 1 0000000000000077
      change PREEMPT 0000000000000077 2 iqn.2026-01.org.example:bob 000000023d000001 iqn.2026-01.org.example:disks 1
      """;

  @Test
  void aRecordRoundTrips() throws IOException {
    assertThat(LunRecordCodec.encode(FULL)).isEqualTo(TEXT);
    assertThat(LunRecordCodec.decode(TEXT)).isEqualTo(FULL);
    assertThat(LunRecordCodec.decode(LunRecordCodec.encode(FRESH))).isEqualTo(FRESH);
  }

  /**
   * A unit with one head has such a record, as did all units before multiple heads were supported.
   */
  @Test
  void aRecordThatNamesNoHeadsIsReadToo() throws IOException {
    String plain = TEXT.replaceAll("(preferred|master) .*\n", "");

    LunRecord record = LunRecordCodec.decode(plain);

    assertThat(record).isEqualTo(FULL.with(LunMasterAssignment.NONE));
    assertThat(LunRecordCodec.encode(record)).isEqualTo(plain);
  }

  @Test
  void aNameCannotInjectOtherFields() throws IOException {
    var odd =
        new Registrant(
            new InitiatorPort("a b%\nreservation 3\u00e9", 1), new TargetPort("t", 65535));
    LunRecord record = FRESH.with(new Reservations(1, ImmutableMap.of(odd, 5L), Optional.empty()));
    assertThat(LunRecordCodec.decode(LunRecordCodec.encode(record))).isEqualTo(record);
  }

  @Test
  void aLaterVersionIsRefusedByName() {
    refused(
        TEXT.replace("mirrorctl-lun 1", "mirrorctl-lun 2"),
        "the record has version 2 of the format mirrorctl-lun, but this program supports version 1; use a newer release");
  }

  @Test
  void unknownContentIsRefusedAndNotDropped() {
    refused(TEXT + "colour blue\n", "line 18 was not expected: \"colour blue\"");
    refused(
        TEXT.replace("generation", "colour blue\ngeneration"), "line 7 should be \"generation\"");
    refused(
        TEXT.replace("modes true false", "modes true false 3"),
        "line 4: found 3 values, expected 2");
    refused(TEXT.replace("modes true false", "modes true maybe"), "is not in the format");
    refused(TEXT.replace("reservation 3", "reservation 4"), "reservation of unknown type 4");
    refused(TEXT.replace("change PREEMPT", "change PAINT"), "PAINT");
    refused(TEXT.replace("preferred 2", "preferred 0"), "port group 0");
    refused(TEXT.replace("master 1 ", "master 65536 "), "port group 65536");
    refused(TEXT.substring(0, TEXT.length() - 1), "line 17: the record is truncated");
    refused("", "line 1 should be \"mirrorctl-lun\"");
  }

  @Test
  void aReservationWithAnUnregisteredHolderIsRefused() {
    refused(
        TEXT.replaceAll("registration f.*\n", ""), "a reservation whose holder is not registered");
    refused(TEXT.replaceAll("reservation 3 .*", "reservation 3 all"), "EXCLUSIVE_ACCESS held by");
    assertThat(FULL.reservations().isHolder(ALICE.registrant())).isFalse();
  }

  private static void refused(String text, String why) {
    assertThatThrownBy(() -> LunRecordCodec.decode(text))
        .isInstanceOf(IOException.class)
        .hasMessageContaining(why);
  }
}
