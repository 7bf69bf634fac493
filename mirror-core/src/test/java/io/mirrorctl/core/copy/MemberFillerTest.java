package io.mirrorctl.core.copy;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ChecksumBench;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.NewVolume;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.VolumeLayout;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Optional;
import java.util.SplittableRandom;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class MemberFillerTest {
  private static final UUID ARRAY = new UUID(1, 2);

  /** The piece crosses from one page of checksums into the next. */
  private static final long OFFSET = 999 * 4096;

  private final byte[] data = new byte[8192];

  private static List<SimDisk> files(VolumeLayout layout) {
    return List.of(new SimDisk("a", layout.fileBytes()), new SimDisk("b", layout.fileBytes()));
  }

  private void fill(VolumeLayout layout, List<SimDisk> files) throws IOException {
    new SplittableRandom(1).nextBytes(data);
    MemberFiller.fill(
        files.stream().map(file -> new MemberFiller.Member(file, Optional.empty())).toList(),
        layout,
        ARRAY,
        sink -> sink.accept(OFFSET, ByteBuffer.wrap(data)),
        Env.system());
  }

  @ParameterizedTest
  @ValueSource(ints = {0, 1})
  void theChecksumsDetectDamageFromTheFirstRead(int damaged) throws IOException {
    var layout = new VolumeLayout(16 << 20, 1);
    List<SimDisk> files = files(layout);
    fill(layout, files);
    assertThat(files).allMatch(file -> file.unflushedSectors() == 0);
    new NewVolume("db", ARRAY, layout, 512, Optional.empty()).writeFilled(files, 2, Env.system());
    ChecksumBench.assertStoredChecksumsValid(files);

    files.get(damaged).corrupt(layout.dataOffsetBytes() + OFFSET + 3584, new byte[1024]);

    try (MirrorArray array = ChecksumBench.assemble(files)) {
      ByteBuffer read = ByteBuffer.allocate(data.length);
      array.device().read(OFFSET, read);
      assertThat(read.array()).isEqualTo(data);
      assertThat(array.isNeverWritten()).isFalse();
    }
  }

  @Test
  void holesCauseNoWrites() throws IOException {
    var layout = new VolumeLayout(1L << 40, 8);
    List<SimDisk> files = files(layout);

    fill(layout, files);

    assertThat(files.getFirst().count(SimOperation.Kind.WRITE)).isLessThan(6);
  }

  @Test
  void aMemberThatReturnsOtherDataFailsTheCopy() {
    var layout = new VolumeLayout(16 << 20, 1);
    List<SimDisk> files = files(layout);
    SimDisk faulty = files.getLast();
    faulty.setHook(operation -> {
      if (operation.kind() == SimOperation.Kind.READ) {
        faulty.injectMisread(operation.offset(), new byte[512]);
      }
    });

    assertThatThrownBy(() -> fill(layout, files)).isInstanceOf(ArrayException.class);
  }
}
