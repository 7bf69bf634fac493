package io.mirrorctl.core.array;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.block.PrivateFiles;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;

/**
 * The specification of an array on two or more new files. The files are sparse and zero-filled, and
 * therefore need no resync. This class is intended for programs that demonstrate, benchmark or test
 * an array rather than store data in it.
 *
 * @param files the files in role order; they must be empty or not exist yet
 * @param fileBytes the size of each file
 * @param arrayBytes the size of the array; 0 for all available space
 * @param chunkBytes the chunk size of the bitmap, if there is one; 0 for the default
 */
public record NewFiles(List<Path> files, long fileBytes, long arrayBytes, long chunkBytes) {
  public NewFiles {
    files = List.copyOf(files);
  }

  /** Creates the specification of an array that uses all the space in the files. */
  public NewFiles(List<Path> files, long fileBytes, long chunkBytes) {
    this(files, fileBytes, 0, chunkBytes);
  }

  /**
   * Creates the files and an array on them.
   *
   * @param cluster the cluster whose nodes share the array; ignored unless the bitmap is clustered
   * @param slots the number of nodes that can use the array concurrently; ignored unless the bitmap
   *     is clustered
   */
  public void make(String name, BitmapKind bitmap, String cluster, int slots, Env env)
      throws IOException {
    List<BlockDevice> disks = new ArrayList<>();
    try {
      for (Path path : files) {
        PrivateFiles.createIfMissing(path);
        try (var file = new RandomAccessFile(path.toFile(), "rw")) {
          file.setLength(fileBytes);
        }
        disks.add(FileDevice.open(path, new DeviceAccess.Exclusive()));
      }
      ArrayCreation.plan(
              new ArrayCreation.Request(
                  name,
                  disks,
                  List.of(),
                  List.of(),
                  bitmap,
                  slots,
                  bitmap == BitmapKind.CLUSTERED ? cluster : "",
                  bitmap == BitmapKind.NONE ? 0 : chunkBytes,
                  arrayBytes / SectorRange.SECTOR_BYTES,
                  true,
                  false,
                  false),
              env)
          .write();
    } finally {
      for (BlockDevice disk : disks) {
        disk.close();
      }
    }
  }
}
