package io.mirrorctl.core.array;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.SuperblockErasure;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

class ArrayCreationTest {
  private static final NewArray WANTED = NewArray.of("vol", "disk0", "disk1").withForce();

  private static List<SimDisk> membersOfAnother() throws IOException {
    List<SimDisk> disks = ArrayRig.disks(2);
    ArrayRig.createArray(BitmapKind.INTERNAL, disks);
    return disks;
  }

  private static byte[] contents(SimDisk disk) {
    return disk.peek(0, (int) disk.sizeBytes());
  }

  /** Makes one of the writes fail, and returns whether that write was reached. */
  private static boolean overwrite(List<SimDisk> disks, int failing) throws IOException {
    var writes = new AtomicInteger();
    for (SimDisk disk : disks) {
      disk.setHook(operation -> {
        if (operation.kind() == SimOperation.Kind.WRITE && writes.getAndIncrement() == failing) {
          throw new DeviceException(IoFailure.MEDIUM, "planted");
        }
      });
    }
    ArrayCreation plan = ArrayCreation.plan(WANTED.on(disks, Optional.empty()), Env.system());
    try {
      plan.overwrite();
      return false;
    } catch (DeviceException e) {
      return true;
    }
  }

  @Tag("slow")
  @Test
  void whicheverWriteFailsNoDiskIsLeftInAPartlyCreatedArray() throws IOException {
    int failing = 0;
    List<SimDisk> disks = membersOfAnother();
    List<byte[]> before = disks.stream().map(ArrayCreationTest::contents).toList();
    while (overwrite(disks, failing)) {
      for (int i = 0; i < disks.size(); i++) {
        assertThat(
                SuperblockErasure.find(disks.get(i)).isEmpty()
                    || Arrays.equals(contents(disks.get(i)), before.get(i)))
            .as("write %d: disk %d has no superblock, or all that it had", failing, i)
            .isTrue();
      }
      failing++;
      disks = membersOfAnother();
      before = disks.stream().map(ArrayCreationTest::contents).toList();
    }
    assertThat(failing).isGreaterThan(5);
    ArrayRig.assemble(disks).close();
  }

  @Test
  void anotherArraysDisksAreRefusedWithoutForce() throws IOException {
    List<SimDisk> disks = membersOfAnother();
    NewArray unforced = NewArray.of("vol", "disk0", "disk1");

    assertThatThrownBy(() -> ArrayCreation.plan(unforced.on(disks, Optional.empty()), Env.system()))
        .hasMessageContaining("--force overwrites it");
  }
}
