package io.mirrorctl.core.pool;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.pool.PoolException.Reason;
import java.io.IOException;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.function.BooleanSupplier;

/**
 * A directory of member files, on this host or behind a server.
 *
 * <p>An instance stands for the pool with one UUID, and holds no resources. Every operation first
 * checks that the storage shows this UUID. If it does not, the operation fails with {@link
 * Reason#UNAVAILABLE}, so an unmounted or swapped pool never appears empty.
 *
 * <p>Every change is idempotent, and durable when the method returns. A caller that does not know
 * the outcome of a change repeats it. A served pool accepts changes only from unfenced nodes of the
 * cluster that owns it, and otherwise fails with {@link Reason#FENCED} or {@link Reason#NOT_OWNER}.
 *
 * <p>Threading: any thread. Every method except {@link #uuid} and {@link #location} blocks, on a
 * hung local disk without a limit.
 */
public interface Pool {
  /** Returns the UUID that the pool's marker must show. */
  UUID uuid();

  /**
   * Returns the path or URL under which a file of this pool is known as a disk. It equals the
   * {@link BlockDevice#name} of the opened file.
   */
  String location(MemberFileName file);

  /** Returns the pool's properties, space and files. */
  PoolStatus status() throws PoolException;

  /** Returns all member files, including temporary ones, in the order of their names. */
  default List<PoolFile> list() throws PoolException {
    return status().files();
  }

  /**
   * Creates a file that reads as zeroes. If the file exists, this method acts like {@link #extend}.
   *
   * @throws PoolException with {@link Reason#NO_SPACE} if {@link PoolSpace#canPromise} refuses the
   *     size, or with {@link Reason#MEASURING}; no new file remains in either case
   */
  void create(MemberFileName file, MemberFileSize size) throws PoolException;

  /**
   * Enlarges a file, which may be open. Its data is preserved, and the added range reads as zeroes.
   * A file that is already large enough keeps its size, and is accepted even by a full pool.
   *
   * @throws PoolException with {@link Reason#NO_SUCH_FILE}, or like {@link #create}
   */
  void extend(MemberFileName file, MemberFileSize size) throws PoolException;

  /**
   * Renames a file atomically. If only {@code to} exists, the file counts as already renamed.
   *
   * @throws PoolException with {@link Reason#EXISTS} if both files exist, {@link
   *     Reason#NO_SUCH_FILE} if neither exists, {@link Reason#IN_USE} if the file is open for
   *     writing, or {@link Reason#INVALID} if the names are equal or have different array UUIDs
   */
  void rename(MemberFileName from, MemberFileName to) throws PoolException;

  /**
   * Removes a file, if it exists.
   *
   * @throws PoolException with {@link Reason#IN_USE} if the file is open, even only for reading
   */
  void remove(MemberFileName file) throws PoolException;

  /**
   * Removes a file like {@link #remove}, provided that a check finds it needless. The pool measures
   * the time since the start of the check, so a caller that is paused cannot act on an old result.
   *
   * @return the result of the check
   * @throws PoolException with {@link Reason#EXPIRED} after {@link RemovalTimer#LIMIT}
   */
  boolean removeIf(MemberFileName file, BooleanSupplier isNeedless) throws PoolException;

  /**
   * Opens a file, and never creates it. In a served pool, every access other than {@link
   * DeviceAccess.ReadOnly} is that of the calling node, which shares the file with the other nodes
   * of its cluster.
   *
   * @throws IOException a {@link PoolException} with {@link Reason#NO_SUCH_FILE} or {@link
   *     Reason#UNAVAILABLE}, or any error of opening a disk
   */
  BlockDevice open(MemberFileName file, DeviceAccess access) throws IOException;

  /** Returns the operations on the pool's snapshots. This method does not block. */
  PoolImages images();

  /**
   * Fences nodes of the caller's cluster. When this method returns, none of their changes or writes
   * is in progress in this pool, and the pool refuses all later ones. A pool that is not served has
   * no other users, and only checks that it is available.
   *
   * @param departed a map from node number to incarnation; that incarnation and all earlier ones
   *     are fenced
   */
  void fence(Map<Integer, Long> departed) throws PoolException;

  /**
   * Waits briefly until a file can be read by its {@linkplain #location location} without a long
   * delay. A missing file is no error here.
   *
   * @throws FileOpeningException if the caller should try again later
   */
  default void preload(MemberFileName file) throws IOException {}
}
