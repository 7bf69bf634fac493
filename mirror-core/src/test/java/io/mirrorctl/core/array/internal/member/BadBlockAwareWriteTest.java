package io.mirrorctl.core.array.internal.member;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.catchThrowableOfType;

import com.google.common.base.Ticker;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.internal.member.BadBlockAwareWrite.BadSectorsException;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.simulation.SimDisk;
import java.util.List;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class BadBlockAwareWriteTest {
  private static final SectorRange WRITE = new SectorRange(3, 8192);

  private BadBlockLog written = BadBlockLog.EMPTY;
  private int failures;

  /**
   * Returns the bad blocks after a write to a disk on which each failing request takes the given
   * number of seconds.
   */
  private BadBlockLog badBlocksAfterWrite(BadBlockLog bad, long seconds) {
    var disk = new SimDisk("disk", 16 << 20);
    var superblock = Superblock.builder().size(16_384).build();
    var member =
        new Member(DiskWatchdog.withoutTimeout().wrap(disk), superblock, BadBlockLog.EMPTY);
    var now = new AtomicLong();
    BadBlockAwareWrite.RangeWriter change =
        part -> {
          if (bad.overlaps(part)) {
            failures++;
            now.addAndGet(TimeUnit.SECONDS.toNanos(seconds));
            throw new DeviceException(IoFailure.MEDIUM, "bad sector");
          }
          written = written.union(BadBlockLog.of(part));
        };
    var ticker =
        new Ticker() {
          @Override
          public long read() {
            return now.get();
          }
        };
    var thrown =
        catchThrowableOfType(
            BadSectorsException.class, () -> BadBlockAwareWrite.run(member, WRITE, change, ticker));
    return BadSectorsException.sectorsOf(
        new ParallelMemberIo.Failure(new MirrorLeg(member, 0, new MemberState.InSync()), thrown));
  }

  @Test
  void onlyThePiecesWithBadSectorsAreBad() {
    BadBlockLog bad =
        BadBlockLog.of(
            List.of(new SectorRange(3, 4), new SectorRange(100, 101), new SectorRange(8000, 8030)));

    assertThat(badBlocksAfterWrite(bad, 0)).isEqualTo(bad.alignedTo(8));
    assertThat(written.union(bad.alignedTo(8)).sectors()).isEqualTo(8192);
  }

  /** The sectors that were never sent to the disk also count as bad. */
  @ParameterizedTest
  @ValueSource(longs = {1, 7, 30})
  void aDiskThatFailsSlowlyIsNotRetriedManyTimes(long seconds) {
    BadBlockLog refused = badBlocksAfterWrite(BadBlockLog.of(new SectorRange(4000, 8192)), seconds);

    assertThat(BadBlockLog.of(WRITE).without(refused.union(written)).ranges()).isEmpty();
    assertThat(refused.intersection(written).sectors()).isLessThan(8);
    assertThat(failures).isLessThanOrEqualTo(seconds == 1 ? 4 : 2);
  }
}
