package io.mirrorctl.volume.state;

import static java.util.Objects.requireNonNull;

import java.util.List;
import java.util.UUID;
import java.util.function.Predicate;
import java.util.stream.Stream;

/**
 * The storage that running imports and clones expect their files to occupy. An entry counts only
 * while its volume is being created. The components are the keys of the stored form.
 */
public record Fills(List<Fill> files) {
  public static final Fills NONE = new Fills(List.of());

  /** One file, under its final name. */
  public record Fill(VolumeFile file, long bytes) {
    public Fill {
      requireNonNull(file);
    }
  }

  public Fills {
    files = List.copyOf(files);
  }

  public long bytesOf(VolumeFile file) {
    return files.stream().filter(fill -> fill.file().equals(file)).mapToLong(Fill::bytes).sum();
  }

  Fills plus(List<Fill> added) {
    return new Fills(Stream.concat(files.stream(), added.stream()).distinct().toList());
  }

  Fills retaining(Predicate<UUID> isCreating) {
    return new Fills(
        files.stream().filter(fill -> isCreating.test(fill.file().fileName().array())).toList());
  }
}
