package io.mirrorctl.planted;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIllegalStateException;
import static org.assertj.core.api.Assertions.catchThrowable;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.AlignedReader;
import io.mirrorctl.core.format.Superblock;
import java.io.IOException;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

@Tag("slow")
class PlantedClassesTest {
  private static final PlantedBug BUG =
      PlantedBug.of(
          "an example",
          "core/format/AlignedReader",
          "MEMORY_ALIGNMENT = 4096",
          "MEMORY_ALIGNMENT = 1");

  private static ClassLoader first;
  private static ClassLoader second;

  @BeforeAll
  static void plantTwice() throws IOException {
    first = PlantedClasses.plant(BUG, LocalMirror.class.getName());
    second = PlantedClasses.plant(BUG, LocalMirror.class.getName());
  }

  @ParameterizedTest
  @ValueSource(
      classes = {AlignedReader.class, Superblock.class, MirrorArray.class, LocalMirror.class})
  void eachBugHasItsOwnCopyOfTheChangedPackageAndItsUsers(Class<?> type) throws Exception {
    assertThat(first.loadClass(type.getName()).getClassLoader()).isSameAs(first);
    assertThat(second.loadClass(type.getName()).getClassLoader()).isSameAs(second);
  }

  @ParameterizedTest
  @ValueSource(classes = {FileDevice.class, Env.class})
  void lowerPackagesAreSharedBetweenBugsButNotWithOrdinaryTests(Class<?> type) throws Exception {
    assertThat(first.loadClass(type.getName()))
        .isSameAs(second.loadClass(type.getName()))
        .isNotSameAs(type);
  }

  @Test
  void aConflictBetweenTwoCopiesOfAClassDetectsNoBug() throws Exception {
    Object foreign = first.loadClass(Env.class.getName()).getMethod("system").invoke(null);
    Throwable conflict = catchThrowable(() -> assertThat((Env) foreign).isNotNull());

    assertThatIllegalStateException()
        .isThrownBy(() -> PlantedClasses.checkGenuine(conflict.toString()));
  }
}
