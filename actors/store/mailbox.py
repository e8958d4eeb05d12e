"""Declares what this actor receives and sends."""

from actors.runtime.mailbox import Direct
from smeg import messages as m

type Inbox = (
    m.DocumentsLearned
    | m.EndpointsWorked
    | m.ForgetMesh
    | m.LoadMesh
    | m.ReadJournal
    | m.RejoinBegun
    | m.SaveDormancy
    | m.SaveHoursAlone
    | m.SaveManifest
    | m.SaveMesh
    | m.SaveOwn
    | m.SetStateAside
    | m.WakeMesh
    | Direct[m.NoteBackup]
    | Direct[m.NoteExport]
    | Direct[m.TakeBackup]
    | Direct[m.Tick]
)
type Outbox = (
    m.DamageChanged
    | m.DiskFailed
    | m.DormantMeshReplaced
    | m.JournalRead
    | m.KeysWithoutBackup
    | m.Loaded
    | m.MeshForgotten
    | m.MeshLoaded
    | m.MeshRekeyed
    | m.Reply
    | m.SaveFailed
    | m.Saved
    | m.StateSetAside
)
