package io.mirrorctl.core.format;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.ArrayNoteArea.Note;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.util.Arrays;
import java.util.List;
import java.util.SplittableRandom;
import java.util.UUID;
import java.util.random.RandomGenerator;
import org.junit.jupiter.api.Test;

class ArrayNoteAreaTest {
  private static final UUID ARRAY = new UUID(1, 2);
  private static final ArrayNoteArea AREA =
      ArrayNoteArea.of(Samples.clustered(), List.of()).orElseThrow();

  private final SimDisk disk = new SimDisk("a", 4 << 20);

  @Test
  void theNoteIsStoredBeforeTheAreaOfAllOwnershipRecords() {
    // The data begins at sector 2048.
    assertThat(AREA.range()).isEqualTo(new SectorRange(1024, 1536));
  }

  @Test
  void thereIsNoAreaWhereOtherDataMayBeStored() {
    Superblock member = Samples.clustered();
    assertThat(ArrayNoteArea.of(member, List.of(new SectorRange(16, 1025)))).isEmpty();
    assertThat(ArrayNoteArea.of(member, List.of(new SectorRange(1535, 2048)))).isEmpty();
    assertThat(ArrayNoteArea.of(member, List.of(new SectorRange(16, 1024)))).isPresent();
    assertThat(ArrayNoteArea.of(member.toBuilder().dataOffset(1024).build(), List.of())).isEmpty();
  }

  @Test
  void theHighestNumberedNoteOfThisArrayWins() throws IOException {
    assertThat(AREA.read(disk, ARRAY)).isEmpty();
    for (int number = 1; number < 5; number++) {
      var note = new Note(number, "the text with number " + number + " ü");
      AREA.write(disk, ARRAY, note);
      assertThat(AREA.read(disk, ARRAY)).contains(note);
    }
    assertThat(AREA.read(disk, new UUID(1, 3))).isEmpty();
    assertThat(disk.unflushedSectors()).isZero();
  }

  /** This also holds where longer texts were stored before. */
  @Test
  void aTornWriteLeavesThePreviousNote() throws IOException {
    var random = new SplittableRandom(7);
    var before = new Note(1, "a".repeat(9000));
    AREA.write(disk, ARRAY, before);
    AREA.write(disk, ARRAY, new Note(2, "b".repeat(20_000)));
    AREA.write(disk, ARRAY, new Note(3, "c".repeat(9000)));
    byte[] old = disk.peek(AREA.range().startBytes(), (int) AREA.range().lengthBytes());
    var next = new Note(4, "d".repeat(15_000));
    AREA.write(disk, ARRAY, next);
    byte[] updated = disk.peek(AREA.range().startBytes(), (int) AREA.range().lengthBytes());

    for (int i = 0; i < 200; i++) {
      disk.corrupt(AREA.range().startBytes(), tornWrite(old, updated, random));
      assertThat(AREA.read(disk, ARRAY).orElseThrow()).isIn(new Note(3, "c".repeat(9000)), next);
    }
  }

  /** Returns a torn write, in which each sector has either its old or its new content. */
  private static byte[] tornWrite(byte[] old, byte[] updated, RandomGenerator random) {
    byte[] mixed = old.clone();
    for (int at = 0; at < mixed.length; at += 512) {
      if (random.nextInt(4) > 0) {
        System.arraycopy(updated, at, mixed, at, 512);
      }
    }
    return mixed;
  }

  @Test
  void aTextOfTheMaximumLengthIsStored() throws IOException {
    var longest = new Note(1, "x".repeat(ArrayNoteArea.MAX_TEXT_BYTES));
    AREA.write(disk, ARRAY, longest);
    AREA.write(disk, ARRAY, new Note(2, "x".repeat(ArrayNoteArea.MAX_TEXT_BYTES)));
    assertThat(AREA.read(disk, ARRAY).orElseThrow().number()).isEqualTo(2);
    disk.corrupt(AREA.range().startBytes(), new byte[512]);
    assertThat(AREA.read(disk, ARRAY)).contains(longest);
  }

  @Test
  void aCorruptNoteIsIgnored() throws IOException {
    var random = new SplittableRandom(3);
    AREA.write(disk, ARRAY, new Note(2, "text"));
    byte[] good = disk.peek(AREA.range().startBytes(), 512);
    for (int i = 0; i < 500; i++) {
      byte[] bad = good.clone();
      bad[random.nextInt(68)] ^= (byte) (1 << random.nextInt(8));
      disk.corrupt(AREA.range().startBytes(), bad);
      assertThat(AREA.read(disk, ARRAY)).as(Arrays.toString(bad)).isEmpty();
    }
  }

  @Test
  void theAttributesAndTheSealFillTheEndOfTheHeader() throws IOException {
    var note = new Note(2, "a", 0x0c09, 0x0102);
    AREA.write(disk, ARRAY, note);
    assertThat(disk.peek(AREA.range().startBytes() + 52, 13))
        .containsExactly(9, 12, 0, 0, 2, 1, 0, 0, 0, 0, 0, 0, 'a');
    assertThat(AREA.read(disk, ARRAY)).contains(note);
  }
}
