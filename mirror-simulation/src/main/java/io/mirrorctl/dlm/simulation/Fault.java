package io.mirrorctl.dlm.simulation;

/** Something that goes wrong, or that an operator does at a bad moment. */
enum Fault {
  /** The process of a node is killed, and starts again later. */
  KILL,
  /** It stands still for a while. */
  PAUSE,
  /** It does not reach the servers. */
  CUT,
  /** The servers end its session. */
  EXPIRE,
  /** Nobody reaches the servers. */
  NO_SERVERS,
  /** A node stops the array, and takes it into use again later. */
  STOP_ARRAY,
  /** An operator has a node leave the cluster, which comes back at once. */
  LEAVE,
  /** A disk takes longer for everything. */
  SLOW_DISK,
  /** The power goes, everywhere. */
  POWER_CUT,
  /** A disk answers nothing for a while. */
  HANGING_DISK,
  /** A disk answers nothing for up to two minutes. */
  SILENT_DISK,
  /** A disk is gone. */
  LOST_DISK,
  /** A disk cannot read or write some sectors. */
  BAD_SECTORS,
  /** A disk takes very long for some writes. */
  WEAK_DISK,
  /** A disk takes very long for some writes of what clients have stored. */
  SLOW_DATA,
  /** All disks are gone. */
  NO_STORAGE,
  /** All disks refuse to write some sectors. */
  NO_SPACE,
  /** No disk can read or write some sectors. */
  BAD_EVERYWHERE,
  /** No disk can read some sectors any more, and a member is failed and filled again. */
  LOST_SECTORS,
  /** A node does not reach a disk. */
  LOST_PATH,
  /** What a node asks of a disk comes there seconds later. */
  CLOGGED_PATH,
  /** A node loses its way to a disk's server, which others have, and has it back later. */
  LOST_WAY,
  /** The same for longer, also for several nodes or disks, with servers that can cut sessions. */
  CUT_WAY,
  /** After an outage, a disk's server has another disk for a while. */
  OTHER_DISK,
  /** An operator fails a member, and takes it back later. */
  FAIL_MEMBER,
  /** An operator has the members compared. */
  CHECK,
  /** The same, and what checksums prove wrong is mended; the array has checksums. */
  MEND,
  /** A page of checksums is wrong on a disk. */
  WRONG_PAGE,
  /** Blocks that no client writes are corrupted on one member, and are read soon afterwards. */
  CORRUPTION,
  /** An operator turns checksums off, or on if they are off. */
  SWITCH_CHECKSUMS,
  /** An operator grows an array with checksums. */
  MOVE_CHECKSUMS,
  /** An operator takes back what is faulty, now. */
  RE_ADD,
  /** An operator adds a disk. */
  ADD,
  /** An operator lets go of a disk that is not in use. */
  REMOVE,
  /** An operator has a member replaced. */
  REPLACE,
  /** An operator lets the array use all of its disks. */
  GROW,
  /** All hosts crash around a membership change, and one returns with a single disk. */
  BLACKOUT,
  /**
   * A disk is unreachable or full for a while, and often a second failure follows during its
   * rebuild.
   */
  OUTAGE
}
