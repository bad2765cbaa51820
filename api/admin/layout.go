package admin

import (
	"context"

	"holdfast/cluster/operations"
	"holdfast/identity/policy"
)

// LayoutOperator adds, drains and removes drives and nodes.
type LayoutOperator interface {
	Locate(ctx context.Context, node, path string) (operations.Location, error)
	AddDrive(ctx context.Context, node, path string) (operations.Change, error)
	PlanDrain(ctx context.Context, drive, node string) (operations.DrainPlan, error)
	DrainDrive(ctx context.Context, name string) (operations.Change, error)
	UndrainDrive(ctx context.Context, name string) (operations.Change, error)
	RemoveDrive(ctx context.Context, name string, force bool) (operations.Change, error)
	RemoveDriveWithDataLoss(ctx context.Context, name, cluster string) (operations.Change, error)
	DrainNode(ctx context.Context, name string) (operations.Change, error)
	UndrainNode(ctx context.Context, name string) (operations.Change, error)
	RemoveNode(ctx context.Context, name string, force bool) (operations.Change, error)
	RemoveNodeWithDataLoss(ctx context.Context, name, cluster string) (operations.Change, error)
}

// DrivePath identifies a directory on a node.
type DrivePath struct {
	Node string `query:"node"` // the default is the node that receives the request
	Path string `query:"path"`
}

// DriveRef identifies a drive by its ID, an ID prefix, or NODE:PATH.
type DriveRef struct {
	Name string `query:"drive"`
}

// DriveRemoval is the request of RemoveDrive.
type DriveRemoval struct {
	Name  string `query:"drive"`
	Force bool   `query:"force"`
}

// DriveLoss is the request of LoseDrive.
type DriveLoss struct {
	Name    string `query:"drive"`
	Cluster string `query:"cluster"` // the cluster's ID, as confirmation
}

// NodeRef identifies a node by its name or ID.
type NodeRef struct {
	Name string `query:"node"`
}

// NodeRemoval is the request of RemoveNode.
type NodeRemoval struct {
	Name  string `query:"node"`
	Force bool   `query:"force"`
}

// NodeLoss is the request of LoseNode.
type NodeLoss struct {
	Name    string `query:"node"`
	Cluster string `query:"cluster"` // the cluster's ID, as confirmation
}

func layoutRoutes() []*route {
	return []*route{
		LocateDrive.route, AddDrive.route, PlanDriveDrain.route, DrainDrive.route, UndrainDrive.route, RemoveDrive.route, LoseDrive.route,
		PlanNodeDrain.route, DrainNode.route, UndrainNode.route, RemoveNode.route, LoseNode.route,
	}
}

// LocateDrive inspects the file system of a directory before it is added.
var LocateDrive = declare("GET drives/add", policy.AdminAddDrive, func(ctx context.Context, c *call, r DrivePath) (operations.Location, error) {
	return c.cfg.Operator.Locate(ctx, r.Node, r.Path)
})

// AddDrive adds a directory on a node as a drive.
var AddDrive = declare("POST drives/add", policy.AdminAddDrive, func(ctx context.Context, c *call, r DrivePath) (operations.Change, error) {
	return c.cfg.Operator.AddDrive(ctx, r.Node, r.Path)
})

// PlanDriveDrain returns the effect of draining a drive.
var PlanDriveDrain = declare("GET drives/drain", policy.AdminServerInfo, func(ctx context.Context, c *call, r DriveRef) (operations.DrainPlan, error) {
	return c.cfg.Operator.PlanDrain(ctx, r.Name, "")
})

// DrainDrive starts to move all data off a drive.
var DrainDrive = declare("POST drives/drain", policy.AdminDecommission, func(ctx context.Context, c *call, r DriveRef) (operations.Change, error) {
	return c.cfg.Operator.DrainDrive(ctx, r.Name)
})

// UndrainDrive cancels the drain of a drive.
var UndrainDrive = declare("POST drives/undrain", policy.AdminDecommission, func(ctx context.Context, c *call, r DriveRef) (operations.Change, error) {
	return c.cfg.Operator.UndrainDrive(ctx, r.Name)
})

// RemoveDrive removes a drive from the cluster.
var RemoveDrive = declare("POST drives/remove", policy.AdminDecommission, func(ctx context.Context, c *call, r DriveRemoval) (operations.Change, error) {
	return c.cfg.Operator.RemoveDrive(ctx, r.Name, r.Force)
})

// LoseDrive removes a drive even if data is lost.
var LoseDrive = declare("POST drives/lose", policy.AdminAcceptDataLoss, func(ctx context.Context, c *call, r DriveLoss) (operations.Change, error) {
	return c.cfg.Operator.RemoveDriveWithDataLoss(ctx, r.Name, r.Cluster)
})

// PlanNodeDrain returns the effect of draining a node.
var PlanNodeDrain = declare("GET nodes/drain", policy.AdminServerInfo, func(ctx context.Context, c *call, r NodeRef) (operations.DrainPlan, error) {
	return c.cfg.Operator.PlanDrain(ctx, "", r.Name)
})

// DrainNode starts to move all data off a node.
var DrainNode = declare("POST nodes/drain", policy.AdminDecommission, func(ctx context.Context, c *call, r NodeRef) (operations.Change, error) {
	return c.cfg.Operator.DrainNode(ctx, r.Name)
})

// UndrainNode cancels the drain of a node.
var UndrainNode = declare("POST nodes/undrain", policy.AdminDecommission, func(ctx context.Context, c *call, r NodeRef) (operations.Change, error) {
	return c.cfg.Operator.UndrainNode(ctx, r.Name)
})

// RemoveNode removes a node from the cluster.
var RemoveNode = declare("POST nodes/remove", policy.AdminDecommission, func(ctx context.Context, c *call, r NodeRemoval) (operations.Change, error) {
	return c.cfg.Operator.RemoveNode(ctx, r.Name, r.Force)
})

// LoseNode removes a node even if data is lost.
var LoseNode = declare("POST nodes/lose", policy.AdminAcceptDataLoss, func(ctx context.Context, c *call, r NodeLoss) (operations.Change, error) {
	return c.cfg.Operator.RemoveNodeWithDataLoss(ctx, r.Name, r.Cluster)
})
