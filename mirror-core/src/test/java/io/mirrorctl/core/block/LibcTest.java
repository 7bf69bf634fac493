package io.mirrorctl.core.block;

import static org.assertj.core.api.Assertions.assertThat;

import java.lang.foreign.Arena;
import java.lang.foreign.MemorySegment;
import java.lang.foreign.ValueLayout;
import org.junit.jupiter.api.Test;

class LibcTest {
  /** A size that is a multiple of the page size on every system. */
  private static final int PAGES = 64 << 10;

  private static MemorySegment filled(Arena arena) {
    return arena.allocate(4 * PAGES, PAGES).fill((byte) 7);
  }

  private static boolean isKept(MemorySegment memory, long at) {
    return memory.get(ValueLayout.JAVA_BYTE, at) == 7;
  }

  @Test
  void discardingMemoryPreservesPartlyCoveredPages() {
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment memory = filled(arena);
      assertThat(Libc.discardMemory(memory.asSlice(0, 512))).isZero();
      assertThat(memory.mismatch(filled(arena))).isEqualTo(-1);

      assertThat(Libc.discardMemory(memory.asSlice(PAGES - 512, 2 * PAGES + 1024))).isZero();
      assertThat(isKept(memory, PAGES - 1)).isTrue();
      assertThat(isKept(memory, PAGES)).isFalse();
      assertThat(isKept(memory, 3 * PAGES - 1)).isFalse();
      assertThat(isKept(memory, 3 * PAGES)).isTrue();
    }
  }
}
