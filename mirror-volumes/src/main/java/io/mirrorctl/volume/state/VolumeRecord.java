package io.mirrorctl.volume.state;

import static com.google.common.base.Preconditions.checkArgument;
import static java.util.Objects.requireNonNull;

import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.function.UnaryOperator;
import java.util.stream.Stream;

/**
 * What the operator has requested for one volume, and the work that remains. The record never says
 * which copy is current. Its components and those of the nested records are the keys of the stored
 * form, so none may be renamed.
 *
 * @param uuid the UUID of the array
 * @param sizeBytes the requested size, which exceeds the array's size during a grow
 * @param owner the incarnation of the node that is creating, extending or renaming files of the
 *     volume, or {@link #NO_OWNER}. Until that incarnation has finished or left the cluster, no
 *     other node does so, and nothing is removed
 * @param files the members, including those that are missing or about to be added, and the
 *     placeholders for those that could not be created yet
 * @param trash the files that no longer belong to the array
 */
public record VolumeRecord(
    String name,
    UUID uuid,
    State state,
    long sizeBytes,
    int sectorBytes,
    boolean readOnly,
    boolean coherent,
    long owner,
    List<Copy> files,
    List<Trash> trash) {

  /** The value of {@link #owner} while no node works on the files. */
  public static final long NO_OWNER = -1;

  /** The stage of a volume's life. */
  public enum State {
    /** The name is reserved, and the files may be incomplete. Nodes do not start the volume. */
    CREATING,
    /** Every node runs the volume. */
    READY,
    /** An operator has run {@code stop --forget}. Nodes stop the volume, and its files remain. */
    FORGOTTEN,
    /** Nodes stop the volume. The record remains until its trash is empty. */
    DELETED
  }

  /**
   * A member file.
   *
   * @param replaces the file that moves to the trash when this one is in sync
   * @param formerName the name that the file has until a pending rename is finished
   * @param excluded whether an operator has failed the member, replaced its pool or started the
   *     array without it, so that it is neither replaced nor discarded automatically
   */
  public record Copy(
      VolumeFile file,
      Optional<VolumeFile> replaces,
      Optional<String> formerName,
      boolean excluded) {
    public Copy {
      requireNonNull(file);
      requireNonNull(replaces);
      formerName.ifPresent(former -> new VolumeFile(file.pool(), former));
    }

    public static Copy of(VolumeFile file) {
      return new Copy(file, Optional.empty(), Optional.empty(), false);
    }

    public Copy withReplaces(Optional<VolumeFile> next) {
      return new Copy(file, next, formerName, excluded);
    }

    public Copy withFormerName(Optional<String> next) {
      return new Copy(file, replaces, next, excluded);
    }

    public Copy withExcluded(boolean next) {
      return new Copy(file, replaces, formerName, next);
    }

    public Optional<VolumeFile> formerFile() {
      return formerName.map(former -> new VolumeFile(file.pool(), former));
    }
  }

  /** A file that has left the array. */
  public record Trash(VolumeFile file, Reason reason) {
    public Trash {
      requireNonNull(file);
      requireNonNull(reason);
    }
  }

  /** Why a file is in the trash, which determines when it may be removed. */
  public enum Reason {
    /** An operator has deleted the file or its volume. */
    DELETED,
    /** The file is a temporary file of an abandoned create. */
    ABANDONED,
    /** The file was replaced, or was a needless replacement. Its removal needs a healthy array. */
    REPLACED,
    /** The file left the array for another reason. Only an operator deletes it. */
    KEPT
  }

  public VolumeRecord {
    requireNonNull(name);
    requireNonNull(state);
    files = List.copyOf(files);
    trash = List.copyOf(trash);
    checkArgument(
        referenced(files, trash).allMatch(file -> file.fileName().array().equals(uuid)),
        "the record of %s lists a file of another array",
        name);
  }

  /** Returns the key under which a deleted volume's record is stored once its name is free. */
  static String retiredKey(UUID uuid) {
    return "_" + uuid;
  }

  /** Returns the member files, without the placeholders. */
  public List<VolumeFile> memberFiles() {
    return files.stream().map(Copy::file).filter(file -> !file.marksVacancy()).toList();
  }

  /** Returns the files that the record lists, in any role and under any of their names. */
  public Stream<VolumeFile> claimedFiles() {
    return Stream.concat(
        referenced(files, trash),
        state == State.CREATING
            ? memberFiles().stream().map(VolumeFile::asTemporary)
            : Stream.empty());
  }

  private static Stream<VolumeFile> referenced(List<Copy> files, List<Trash> trash) {
    return Stream.concat(
        files.stream()
            .filter(copy -> !copy.file().marksVacancy())
            .flatMap(copy -> Stream.concat(Stream.of(copy.file()), copy.formerFile().stream())),
        trash.stream().map(Trash::file));
  }

  /** Returns whether the volume holds its name. */
  public boolean exists() {
    return state == State.CREATING || state == State.READY;
  }

  public Optional<Copy> copy(VolumeFile file) {
    return files.stream().filter(copy -> copy.file().equals(file)).findFirst();
  }

  /** Returns the copy that is replacing a file. */
  public Optional<Copy> replacementOf(VolumeFile file) {
    return files.stream().filter(copy -> copy.replaces().equals(Optional.of(file))).findFirst();
  }

  public VolumeRecord withState(State next) {
    return new VolumeRecord(
        name, uuid, next, sizeBytes, sectorBytes, readOnly, coherent, owner, files, trash);
  }

  public VolumeRecord withSize(long bytes) {
    return new VolumeRecord(
        name, uuid, state, bytes, sectorBytes, readOnly, coherent, owner, files, trash);
  }

  public VolumeRecord withMode(boolean nextReadOnly, boolean nextCoherent) {
    return new VolumeRecord(
        name, uuid, state, sizeBytes, sectorBytes, nextReadOnly, nextCoherent, owner, files, trash);
  }

  public VolumeRecord withOwner(long next) {
    return new VolumeRecord(
        name, uuid, state, sizeBytes, sectorBytes, readOnly, coherent, next, files, trash);
  }

  public VolumeRecord withFiles(List<Copy> nextFiles, List<Trash> nextTrash) {
    return new VolumeRecord(
        name, uuid, state, sizeBytes, sectorBytes, readOnly, coherent, owner, nextFiles, nextTrash);
  }

  /** Lists a file as a member, unless it is one already, and takes it out of the trash. */
  public VolumeRecord plus(Copy added) {
    return copy(added.file()).isPresent()
        ? this
        : withFiles(Stream.concat(files.stream(), Stream.of(added)).toList(), trash)
            .withoutTrash(added.file());
  }

  /** Changes a member's entry, if the record has it. */
  public VolumeRecord withCopy(VolumeFile file, UnaryOperator<Copy> change) {
    return withFiles(
        files.stream().map(copy -> copy.file().equals(file) ? change.apply(copy) : copy).toList(),
        trash);
  }

  /** Moves a file to the trash, or changes the reason why it is there. */
  public VolumeRecord withTrash(VolumeFile file, Reason reason) {
    if (file.marksVacancy()) {
      return without(file);
    }
    // The former name is removed first, so that a concurrent rename cannot escape both removals.
    List<VolumeFile> names =
        Stream.concat(copy(file).flatMap(Copy::formerFile).stream(), Stream.of(file)).toList();
    return without(file)
        .withEntries(
            Stream.concat(
                    trash.stream().filter(entry -> !names.contains(entry.file())),
                    names.stream().map(one -> new Trash(one, reason)))
                .toList());
  }

  /** Removes a member's entry, and every reference to it. */
  public VolumeRecord without(VolumeFile file) {
    return withFiles(
        files.stream()
            .filter(copy -> !copy.file().equals(file))
            .map(copy -> copy.withReplaces(copy.replaces().filter(old -> !old.equals(file))))
            .toList(),
        trash);
  }

  private VolumeRecord withEntries(List<Trash> nextTrash) {
    return withFiles(files, nextTrash);
  }

  public VolumeRecord withoutTrash(VolumeFile file) {
    return withFiles(files, trash.stream().filter(entry -> !entry.file().equals(file)).toList());
  }
}
