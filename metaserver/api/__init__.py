"""What the features declare their RPCs and routes with, and who may call them."""
