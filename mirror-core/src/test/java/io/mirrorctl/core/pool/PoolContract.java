package io.mirrorctl.core.pool;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.pool.PoolException.Reason;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.Map;
import java.util.UUID;
import org.assertj.core.api.ThrowableAssert.ThrowingCallable;
import org.junit.jupiter.api.Test;

/** The behavior that every implementation of {@link Pool} must have. */
public abstract class PoolContract {
  protected static final int MIB = 1 << 20;
  protected static final UUID ARRAY = new UUID(7, 4);
  protected static final MemberFileName FILE = new MemberFileName("db", ARRAY, 1, false);
  protected static final MemberFileName OTHER = new MemberFileName("db", ARRAY, 2, false);
  protected static final MemberFileSize SMALL = new MemberFileSize(MIB, 8192, 4096);
  protected static final MemberFileSize LARGE = new MemberFileSize(2 * MIB, 8192, 8192);
  protected static final DeviceAccess WRITE = new DeviceAccess.Exclusive();
  protected static final DeviceAccess READ = new DeviceAccess.ReadOnly();

  /** Returns the pool of the current test, which starts empty and can promise at least 16 MiB. */
  protected abstract Pool pool();

  /** Makes the pool unavailable, as an unmount does, or brings it back with its files. */
  protected abstract void setAvailable(boolean available) throws IOException;

  public static void assertRefused(Reason reason, ThrowingCallable operation) {
    assertThatThrownBy(operation)
        .isInstanceOfSatisfying(
            PoolException.class, e -> assertThat(e.reason()).as(e.getMessage()).isEqualTo(reason));
  }

  protected static byte[] block(int value) {
    byte[] bytes = new byte[4096];
    Arrays.fill(bytes, (byte) value);
    return bytes;
  }

  protected static byte[] read(BlockDevice device, long offset) throws IOException {
    ByteBuffer data = ByteBuffer.allocate(4096);
    device.read(offset, data);
    return data.array();
  }

  protected final byte[] read(MemberFileName file, long offset) throws IOException {
    try (BlockDevice device = pool().open(file, READ)) {
      return read(device, offset);
    }
  }

  /** Creates a small file whose first and last blocks hold the given value. */
  protected final void createWith(MemberFileName file, int value) throws IOException {
    pool().create(file, SMALL);
    try (BlockDevice device = pool().open(file, WRITE)) {
      device.write(0, ByteBuffer.wrap(block(value)));
      device.write(MIB - 4096, ByteBuffer.wrap(block(value)));
      device.flush();
    }
  }

  @Test
  public void aNewFileIsListedPromisedAndReadsAsZeroes() throws IOException {
    assertThat(pool().list()).isEmpty();
    pool().create(OTHER.asTemporary(), LARGE);
    pool().create(FILE, SMALL);

    assertThat(pool().list()).extracting(PoolFile::name).containsExactly(FILE, OTHER.asTemporary());
    assertThat(pool().status().space().promisedBytes()).isEqualTo(3 * MIB);
    try (BlockDevice device = pool().open(FILE, READ)) {
      assertThat(device.name()).isEqualTo(pool().location(FILE));
      assertThat(device.sizeBytes()).isEqualTo(MIB);
      assertThat(read(device, 0)).containsOnly(0);
      assertThat(read(device, MIB - 4096)).containsOnly(0);
    }
  }

  @Test
  public void createAndExtendNeverTruncateOrErase() throws IOException {
    createWith(FILE, 5);
    pool().create(FILE, SMALL);
    pool().create(FILE, MemberFileSize.sparse(4096));
    pool().extend(FILE, MemberFileSize.sparse(4096));

    assertThat(pool().list()).extracting(PoolFile::sizeBytes).containsExactly((long) MIB);
    assertThat(read(FILE, 0)).containsOnly(5);
    assertThat(read(FILE, MIB - 4096)).containsOnly(5);
  }

  @Test
  public void anOpenFileCanBeExtended() throws IOException {
    createWith(FILE, 5);
    try (BlockDevice device = pool().open(FILE, WRITE)) {
      pool().extend(FILE, LARGE);
      pool().extend(FILE, LARGE);

      assertThat(device.remeasure()).isEqualTo(2 * MIB);
      assertThat(read(device, 0)).containsOnly(5);
      assertThat(read(device, MIB - 4096)).containsOnly(5);
      assertThat(read(device, MIB)).containsOnly(0);
      device.write(2 * MIB - 4096, ByteBuffer.wrap(block(6)));
    }
    assertThat(read(FILE, 2 * MIB - 4096)).containsOnly(6);
  }

  @Test
  public void aReaderCanTellABlankFileFromAUsedOne() throws IOException {
    pool().create(FILE, SMALL);
    createWith(OTHER, 5);

    try (BlockDevice blank = pool().open(FILE, READ);
        BlockDevice used = pool().open(OTHER, READ)) {
      assertThat(blank.extents(8192, MIB - 8192 - 4096)).allMatch(BlockDevice.Extent::zero);
      assertThat(used.extents(0, 4096)).noneMatch(BlockDevice.Extent::zero);
    }
  }

  @Test
  public void aCheckDecidesOnARemoval() throws IOException {
    pool().create(FILE, SMALL);

    assertThat(pool().removeIf(FILE, () -> false)).isFalse();
    assertThat(pool().list()).hasSize(1);
    assertThat(pool().removeIf(FILE, () -> true)).isTrue();
    assertThat(pool().list()).isEmpty();
  }

  @Test
  public void onlyCreateCreatesAFile() throws IOException {
    assertRefused(Reason.NO_SUCH_FILE, () -> pool().open(FILE, WRITE).close());
    assertRefused(Reason.NO_SUCH_FILE, () -> pool().open(FILE, READ).close());
    assertRefused(Reason.NO_SUCH_FILE, () -> pool().extend(FILE, SMALL));
    assertRefused(Reason.NO_SUCH_FILE, () -> pool().rename(FILE, OTHER));
    assertThat(pool().list()).isEmpty();
  }

  @Test
  public void renameCanBeRepeatedAndNeverOverwrites() throws IOException {
    createWith(FILE.asTemporary(), 5);
    createWith(OTHER, 6);
    pool().rename(FILE.asTemporary(), FILE);
    pool().rename(FILE.asTemporary(), FILE);

    assertRefused(Reason.EXISTS, () -> pool().rename(OTHER, FILE));
    assertRefused(Reason.INVALID, () -> pool().rename(FILE, FILE));
    var foreign = new MemberFileName("db", new UUID(1, 1), 1, false);
    assertRefused(Reason.INVALID, () -> pool().rename(FILE, foreign));
    assertThat(pool().list()).extracting(PoolFile::name).containsExactly(FILE, OTHER);
    assertThat(read(FILE, 0)).containsOnly(5);
    assertThat(read(OTHER, 0)).containsOnly(6);
  }

  @Test
  public void removeMatchesTheFullNameAndCanBeRepeated() throws IOException {
    pool().create(FILE, SMALL);
    pool().create(OTHER, SMALL);
    pool().remove(FILE.asTemporary());
    pool().remove(OTHER);
    pool().remove(OTHER);

    assertThat(pool().list()).extracting(PoolFile::name).containsExactly(FILE);
    assertThat(pool().status().space().promisedBytes()).isEqualTo(MIB);
  }

  @Test
  public void anOpenFileIsNeitherRemovedNorRenamed() throws IOException {
    createWith(FILE, 5);
    try (BlockDevice writer = pool().open(FILE, WRITE)) {
      assertRefused(Reason.IN_USE, () -> pool().remove(FILE));
      assertRefused(Reason.IN_USE, () -> pool().rename(FILE, OTHER));
      assertThat(read(writer, 0)).containsOnly(5);
    }
    try (BlockDevice reader = pool().open(FILE, READ)) {
      assertRefused(Reason.IN_USE, () -> pool().remove(FILE));
      assertThat(read(reader, 0)).containsOnly(5);
    }
    pool().remove(FILE);
    assertThat(pool().list()).isEmpty();
  }

  @Test
  public void spaceThatCannotBePromisedIsRefusedWithoutATrace() throws IOException {
    pool().create(FILE, SMALL);
    long capacity = pool().status().space().capacityBytes();
    var tooLarge = MemberFileSize.sparse(Math.ceilDiv(capacity, MIB) * MIB);

    assertRefused(Reason.NO_SPACE, () -> pool().create(OTHER, tooLarge));
    assertRefused(Reason.NO_SPACE, () -> pool().extend(FILE, tooLarge));
    assertThat(pool().list()).extracting(PoolFile::sizeBytes).containsExactly((long) MIB);
  }

  @Test
  public void anUnavailablePoolNeverAppearsEmpty() throws IOException {
    createWith(FILE, 5);
    setAvailable(false);

    assertRefused(Reason.UNAVAILABLE, () -> pool().list());
    assertRefused(Reason.UNAVAILABLE, () -> pool().create(OTHER, SMALL));
    assertRefused(Reason.UNAVAILABLE, () -> pool().extend(FILE, LARGE));
    assertRefused(Reason.UNAVAILABLE, () -> pool().rename(FILE, OTHER));
    assertRefused(Reason.UNAVAILABLE, () -> pool().remove(FILE));
    assertRefused(Reason.UNAVAILABLE, () -> pool().open(FILE, READ).close());
    assertRefused(Reason.UNAVAILABLE, () -> pool().fence(Map.of(9, 1L)));

    setAvailable(true);
    assertThat(pool().list()).extracting(PoolFile::name).containsExactly(FILE);
    assertThat(read(FILE, 0)).containsOnly(5);
  }
}
