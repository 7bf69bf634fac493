package io.mirrorctl.dlm.cluster;

/** Which nodes may be able to do what has failed on this node. */
enum Outlook {
  /** Nobody: the disks have answered, and refuse it. */
  NOBODY,
  /** Any node, when the disks are back: none of those with all data is reached now. */
  LATER,
  /** This node or another: the paths were lost for a moment, or it could not be found out. */
  AGAIN,
  /** Another node, which goes on with the array; this one does not. */
  ELSEWHERE
}
